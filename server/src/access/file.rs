//! The roles file: on each line `WHO ROLES CLUSTERS` or `require RULE CLUSTERS`.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use windlass_cluster::shell::quote;
use windlass_input::limits::HAND_WRITTEN;
use windlass_input::refuse_fence;
use windlass_runner::Failure;
use windlass_runner::approval::ApprovalRules;
use windlass_runner::rollout::NamePattern;

use super::caller::{Caller, Role, RoleGrant};

const GROUP: &str = "group:";

/// Write access for others. A volume of a pod belongs to a group that may write.
const TOO_OPEN: u32 = 0o002;

#[derive(Debug, Default)]
pub(crate) struct RolesFile {
    grants: Vec<(Grantee, RoleGrant)>,
    pub(crate) rules: ApprovalRules,
}

#[derive(Clone, Debug)]
enum Grantee {
    User(NamePattern),
    Group(NamePattern),
}

impl RolesFile {
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let failed = |error| Failure::io("reading the roles in", path, &error);
        let name = quote(path.display());
        if path.metadata().map_err(failed)?.mode() & TOO_OPEN != 0 {
            return Err(Failure::usage(
                format!("can't use the roles in {name}: every user may write to it"),
                format!("chmod o-w {name}, and check what it says"),
            ));
        }
        let text = HAND_WRITTEN.text(path).map_err(failed)?;
        refuse_fence(&text).map_err(|error| Failure::input(path, &error))?;
        Self::parse(&text).map_err(|fault| {
            Failure::usage(
                format!("{} {fault}", path.display()),
                "write lines such as `ana operator,approver prod-*`, `group:sre viewer *` or \
                 `require not-starter prod-*`",
            )
        })
    }

    /// The roles of all its lines add up.
    pub(crate) fn caller(&self, name: String, groups: &[String]) -> Caller {
        let own = self.grants.iter().filter(|(grantee, _)| match grantee {
            Grantee::User(pattern) => pattern.matches(&name),
            Grantee::Group(pattern) => groups.iter().any(|group| pattern.matches(group)),
        });
        let grants = own.map(|(_, grant)| grant.clone()).collect();
        Caller { name, is_verified: false, grants, rules: self.rules.clone() }
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut file = Self::default();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            file.add(line.trim()).map_err(|fault| format!("line {number}: {fault}"))?;
        }
        if file.grants.is_empty() {
            return Err("gives no one a role".to_owned());
        }
        Ok(file)
    }

    /// No fault quotes the line: the token file may have been named by mistake.
    fn add(&mut self, line: &str) -> Result<(), &'static str> {
        if line.is_empty() || line.starts_with('#') {
            return Ok(());
        }
        let (who, rest) = match line.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').ok_or("a quote is not closed")?,
            None => line.split_once(char::is_whitespace).unwrap_or((line, "")),
        };
        let mut words = rest.split_whitespace().take_while(|word| !word.starts_with('#'));
        let what = words.next().unwrap_or_default();
        let clusters = words.flat_map(|word| word.split_terminator(','));
        let clusters: Vec<String> = clusters.map(str::to_owned).collect();
        if who == "require" {
            let patterns = match what {
                "not-starter" => &mut self.rules.not_starter,
                "two-approvers" => &mut self.rules.two_approvers,
                _ => return Err("the rule is neither not-starter nor two-approvers"),
            };
            check_patterns(&clusters)?;
            patterns.extend(clusters);
            return Ok(());
        }
        let grantee = Grantee::parse(who)?;
        let roles: Option<Vec<Role>> = what.split(',').map(role_named).collect();
        let roles = roles.ok_or(
            "the roles are viewer, operator and approver, joined by commas without spaces",
        )?;
        check_patterns(&clusters)?;
        for role in roles {
            let patterns = clusters.iter().cloned().map(NamePattern);
            let grants = patterns.map(|clusters| (grantee.clone(), RoleGrant { role, clusters }));
            self.grants.extend(grants);
        }
        Ok(())
    }
}

impl Grantee {
    fn parse(who: &str) -> Result<Self, &'static str> {
        let pattern = |name: &str| NamePattern(name.to_owned());
        match who.strip_prefix(GROUP) {
            _ if who.contains(['"', ',']) => {
                Err("a line names one user or group; quotes go around all of it")
            }
            Some("") => Err("the group has no name"),
            Some(group) => Ok(Self::Group(pattern(group))),
            None => Ok(Self::User(pattern(who))),
        }
    }
}

fn role_named(word: &str) -> Option<Role> {
    Role::ALL.into_iter().find(|role| role.to_string() == word)
}

/// A pattern that is misread would match nothing, and so switch a rule off.
fn check_patterns(clusters: &[String]) -> Result<(), &'static str> {
    const FOREIGN: [char; 11] = ['?', '[', ']', '{', '}', '!', '^', '$', '"', '\'', '#'];
    if clusters.is_empty() {
        Err("it names no clusters; * stands for all")
    } else if clusters.iter().any(|it| it.contains(FOREIGN)) {
        Err("clusters are names without quotes, in which only * has a meaning")
    } else if clusters.iter().any(|it| role_named(it).is_some()) {
        Err("a role stands among the clusters; join roles by commas without spaces")
    } else if clusters.iter().any(|it| it == "not-starter" || it == "two-approvers") {
        Err("a rule stands among the clusters; give each rule a line")
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\u{feff}# WHO ROLES CLUSTERS\r
*@example.com  viewer  dev-*\r
ana  operator,approver  prod-1, prod-2   # until May

\"group:Change Board\"\tapprover\t*
require two-approvers prod-*
";

    #[test]
    fn roles_add_up_by_name_and_group() {
        let file = RolesFile::parse(FILE).unwrap();
        let roles = |name: &str, group: &str, cluster: &str| {
            let caller = file.caller(name.to_owned(), &[group.to_owned()]);
            Role::ALL.map(|role| caller.may(role, cluster))
        };
        assert_eq!(roles("ana", "", "prod-2"), [true, true, true]);
        assert_eq!(roles("ana", "", "prod-20"), [false; 3]);
        assert_eq!(roles("ana", "", "until"), [false; 3]);
        assert_eq!(roles("bo@example.com", "", "dev-1"), [true, false, false]);
        assert_eq!(roles("bo", "Change Board", "any"), [true, false, true]);
        assert_eq!(roles("group:Change Board", "", "any"), [false; 3]);
        assert_eq!(roles("bo", "ana", "prod-1"), [false; 3]);
        let fleet = ["dev-1".to_owned(), "prod-1".to_owned()];
        assert!(file.rules.rule_for(&fleet).two_approvers);
        assert!(!file.rules.rule_for(&fleet[..1]).applies());
    }

    #[test]
    fn a_fleet_needs_the_role_on_all_its_clusters() {
        let ana = RolesFile::parse(FILE).unwrap().caller("ana".to_owned(), &[]);
        assert_eq!(ana.require(Role::Operator, ["prod-1", "prod-2"]), Ok(()));
        let refusal = ana.require(Role::Operator, ["prod-1", "a", "b", "c"]);
        let expected = "ana lacks the role operator on cluster a and 2 more";
        assert_eq!(refusal.unwrap_err().message, expected);
        assert!(!ana.into_viewer().may(Role::Operator, "prod-1"));
    }

    #[test]
    fn a_bad_line_is_refused_by_number_and_never_quoted() {
        for (line, complaint) in [
            ("ana 5f0c5f0c5f0c5f0c read-only", "the roles are"),
            ("ana", "the roles are"),
            ("ana operator, approver *", "the roles are"),
            ("ana operator approver *", "a role stands among"),
            ("ana viewer", "names no clusters"),
            ("ana viewer # prod", "names no clusters"),
            ("ana,bo viewer *", "one user or group"),
            ("group: viewer *", "has no name"),
            ("group:\"a b\" viewer *", "quotes go around"),
            ("\"group:a b viewer *", "not closed"),
            ("require two-approver *", "the rule is neither"),
            ("require not-starter", "names no clusters"),
            ("require not-starter two-approvers *", "a rule stands among"),
            ("require not-starter \"*\"", "only * has a meaning"),
            ("require not-starter prod-[12]", "only * has a meaning"),
        ] {
            let fault = RolesFile::parse(&format!("bo viewer *\n\n{line}\n")).unwrap_err();
            assert!(fault.starts_with("line 3: "), "{line}: {fault}");
            assert!(fault.contains(complaint), "{line}: {fault}");
            assert!(!fault.contains("5f0c"));
        }
        assert!(RolesFile::parse("require not-starter *").is_err());
    }
}
