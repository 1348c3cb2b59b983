//! Finds the commands in a text for people, and the rights that they need.
//!
//! Most commands stand between backticks. Others follow a colon, as in "to unpause it by hand: oc
//! patch …". Journals and digests hold such texts, so they can't be reworded. That is why the views
//! find commands in the finished text, and no author has to mark one or to know a workflow's roles.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use windlass_activities::condition::recorded::{FOR_GUEST, IN_GUEST};
use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::rbac::Permission;
use windlass_workflows::roles::{self, Purpose};

use crate::report::hints::{is_command, starts_command};

/// The options of `oc` and `kubectl` whose value is the next word.
const OPTIONS_WITH_VALUE: [&str; 11] = [
    "--context",
    "--field-selector",
    "--kubeconfig",
    "--namespace",
    "--type",
    "-c",
    "-f",
    "-l",
    "-n",
    "-o",
    "-p",
];

/// The short names that our commands use.
const SHORT_NAMES: [(&str, &str); 8] = [
    ("cm", "configmaps"),
    ("co", "clusteroperators"),
    ("csr", "certificatesigningrequests"),
    ("csv", "clusterserviceversions"),
    ("mcp", "machineconfigpools"),
    ("mhc", "machinehealthchecks"),
    ("pdb", "poddisruptionbudgets"),
    ("pvc", "persistentvolumeclaims"),
];

/// Where a line has commands of windlass, `oc` or `kubectl`. The range of a pipeline also holds
/// those of its later commands.
pub(super) fn commands_in(line: &str) -> impl Iterator<Item = Range<usize>> {
    let starts = line.match_indices(['k', 'o', 'w']).map(|(at, _)| at);
    starts
        .filter(move |&at| is_command(&line[at..]) && starts_command(&line[..at]))
        .map(move |at| at..at + command_length(&line[at..]))
}

/// A command ends at a backtick, or where the sentence goes on outside the command's quotes.
fn command_length(text: &str) -> usize {
    let mut quote = None;
    let mut depth = 0_usize;
    for (at, letter) in text.char_indices() {
        let rest = &text[at + letter.len_utf8()..];
        match (letter, quote) {
            ('`', _) => return at,
            (_, Some(open)) if letter == open => quote = None,
            ('\'' | '"', None) => quote = Some(letter),
            ('(', None) => depth += 1,
            (')', None) if depth > 0 => depth -= 1,
            (')', None) => return at,
            (';' | ',' | '.', None) if rest.is_empty() || rest.starts_with(' ') => return at,
            (' ', None) if rest.starts_with([' ', '(']) => return at,
            _ => {}
        }
    }
    text.len()
}

/// Corrects a temporary change's `oc edit` with `-A` or `-l`, which are not among that command's
/// options. Journals and digests hold those texts, so they are corrected where they are shown.
pub fn with_working_edit(text: &str) -> String {
    for range in commands_in(text) {
        let words: Vec<&str> = text[range.clone()].split(' ').collect();
        let command = match words[..] {
            ["oc", "edit", kind, "-A"] => format!("oc edit {kind} -n NAMESPACE"),
            ["oc", "edit", kind, "-n", namespace, "-l", label] => {
                format!("oc edit -n {namespace} $(oc get {kind} -n {namespace} -l {label} -o name)")
            }
            _ => continue,
        };
        return format!("{}{command}{}", &text[..range.start], &text[range.end..]);
    }
    text.to_owned()
}

/// One command of `oc` or `kubectl`.
pub struct ClientCommand<'a> {
    pub text: &'a str,
    /// The verb and its arguments, without options.
    words: Vec<&'a str>,
    namespace: Option<&'a str>,
    /// Whether it lists its objects, as with `--all` or a selector.
    selects: bool,
    is_in_all_namespaces: bool,
}

impl<'a> ClientCommand<'a> {
    pub fn all_in(line: &'a str) -> Vec<Self> {
        let texts = commands_in(line).map(|range| &line[range]);
        let clients = texts.filter(|text| !text.starts_with("windlass "));
        clients.map(Self::parse).collect()
    }

    fn parse(text: &'a str) -> Self {
        let mut command = Self {
            text,
            words: Vec::new(),
            namespace: None,
            selects: false,
            is_in_all_namespaces: false,
        };
        let own = text.split_whitespace().skip(1);
        // The objects of `oc edit $(oc get …)` are those of the inner command.
        let own = own.filter(|word| !(matches!(*word, "$(oc" | "get") && text.contains("$(oc ")));
        let mut own = own.take_while(|word| !["--", "|", "&&", ">", "<", "#"].contains(word));
        while let Some(word) = own.next() {
            command.selects |= matches!(word, "--all" | "-l");
            command.is_in_all_namespaces |= word == "-A";
            if matches!(word, "-n" | "--namespace") {
                command.namespace = own.next();
            } else if OPTIONS_WITH_VALUE.contains(&word) {
                own.next();
            } else if !word.starts_with('-') {
                command.words.push(word);
            }
        }
        command
    }

    /// Whether it works the same in every current project.
    pub fn names_namespace(&self) -> bool {
        self.namespace.is_some() || self.is_in_all_namespaces
    }

    /// The resources that it reads or changes, in the plural. One may be followed by its API group,
    /// or the start of that: `networks.operator`.
    pub fn resources(&self) -> Vec<String> {
        let objects = match self.words.as_slice() {
            ["exec" | "rsh" | "logs", _, ..] => &["pods"][..],
            ["adm", "cordon" | "uncordon" | "drain", ..] | ["drain", ..] => &["nodes"][..],
            ["set", "env", objects @ ..]
            | [
                "annotate" | "create" | "delete" | "describe" | "edit" | "get" | "label" | "patch"
                | "scale",
                objects @ ..,
            ] => objects,
            _ => &[][..],
        };
        // Only a deletion takes several objects of different kinds, as `pvc/a pod/b`.
        let is_deletion = self.words.first() == Some(&"delete");
        let more = objects.iter().skip(1);
        let more = more.filter(|it| is_deletion && it.contains('/'));
        let kinds = objects.first().into_iter().chain(more);
        let kinds = kinds.flat_map(|it| it.split_once('/').map_or(*it, |it| it.0).split(','));
        kinds.map(plural).collect()
    }

    /// None for a command that only reads. The clients read an object before they patch it.
    fn rights(&self) -> Vec<Right> {
        // This is the hosted cluster's own administrator, and none of the run's roles.
        if self.text.contains("--kubeconfig <(hcp ") {
            return Vec::new();
        }
        let each = |verb: &'static str, subresource: &str| -> Vec<Right> {
            let resources = self.resources().into_iter();
            resources.map(|it| Right::new(verb, &it, subresource)).collect()
        };
        let read = each(if self.selects { "list" } else { "get" }, "");
        let one = |verb, resource, subresource| vec![Right::new(verb, resource, subresource)];
        match self.words.as_slice() {
            ["annotate" | "edit" | "label" | "patch" | "set", ..]
            | ["adm", "cordon" | "uncordon", ..] => [read, each("patch", "")].concat(),
            ["adm", "drain", ..] | ["drain", ..] => {
                [read, each("patch", ""), one("create", "pods", "/eviction")].concat()
            }
            ["adm", "certificate", ..] => one("update", "certificatesigningrequests", "/approval"),
            ["adm", "upgrade", "channel", ..] => one("patch", "clusterversions", ""),
            ["adm", "upgrade"] if self.text.contains(" --clear") => {
                one("patch", "clusterversions", "")
            }
            ["create", ..] => each("create", ""),
            ["debug", ..] => [one("create", "namespaces", ""), one("create", "pods", "")].concat(),
            ["delete", ..] if self.selects => [read, each("delete", "")].concat(),
            ["delete", ..] => each("delete", ""),
            ["exec" | "rsh", ..] => [read, each("create", "/exec")].concat(),
            ["scale", ..] => [read, each("patch", "/scale")].concat(),
            _ => Vec::new(),
        }
    }

    /// A permission for one named object counts, since our commands are about the run's own objects.
    fn is_granted(&self, right: &Right, permission: &Permission) -> bool {
        // Only the commands for Kube-OVN use kubectl, and its roles follow its namespace.
        let covers_namespace = permission.namespace.is_none()
            || permission.namespace == self.namespace
            || self.text.starts_with("kubectl ");
        (permission.verb, permission.resource) == (right.verb, right.resource.as_str())
            && permission.group.starts_with(&right.group)
            && covers_namespace
    }
}

fn plural(kind: &str) -> String {
    let (name, group) = kind.split_at(kind.find('.').unwrap_or(kind.len()));
    if let Some((_, long)) = SHORT_NAMES.iter().find(|(short, _)| *short == name) {
        return format!("{long}{group}");
    }
    match name.strip_suffix('y') {
        Some(stem) => format!("{stem}ies{group}"),
        None if name.ends_with('s') => kind.to_owned(),
        None => format!("{name}s{group}"),
    }
}

#[derive(Clone)]
struct Right {
    verb: &'static str,
    /// With its subresource, as in a role.
    resource: String,
    /// As much of the API group as the command names.
    group: String,
}

impl Right {
    fn new(verb: &'static str, resource: &str, subresource: &str) -> Self {
        let (name, group) = resource.split_once('.').unwrap_or((resource, ""));
        Self { verb, resource: format!("{name}{subresource}"), group: group.to_owned() }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)
    }
}

/// The advice to show below a text whose commands change something that the main role of the
/// workflow does not allow.
pub fn rights_note(workflow: &str, text: &str) -> Option<String> {
    // A hosted cluster's own API has other logins.
    let is_for_guest = |line: &&str| line.contains(FOR_GUEST) || line.contains(IN_GUEST);
    let lines = text.lines().filter(|line| !is_for_guest(line));
    let mut commands: Vec<ClientCommand<'_>> = lines.flat_map(ClientCommand::all_in).collect();
    commands.retain(|command| !command.rights().is_empty());
    if commands.is_empty() {
        return None;
    }
    let role = roles::of(workflow, &OvnNamespace::default(), None)?.remove(&Purpose::Always)?;
    let mut lacking = BTreeSet::new();
    for command in &commands {
        for right in command.rights() {
            if !role.iter().any(|it| command.is_granted(&right, it)) {
                lacking.insert(right.to_string());
            }
        }
    }
    let lacking = Vec::from_iter(lacking).join(", ");
    (!lacking.is_empty()).then(|| {
        format!(
            "ask an administrator if your login may not {lacking}: a command above needs that, and \
             the main role of {workflow} lacks it"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_ends_where_its_sentence_goes_on() {
        let check = |line: &str, expect: &[&str]| {
            let found: Vec<&str> = commands_in(line).map(|range| &line[range]).collect();
            assert_eq!(found, expect, "{line}");
        };
        check("run `oc get mcp`, then retry", &["oc get mcp"]);
        check("relax it (oc -n a edit pdb b), or", &["oc -n a edit pdb b"]);
        check(
            "by hand: oc patch mcp/a -p '{\"a\": 1, \"b\": 2}'. Then wait",
            &["oc patch mcp/a -p '{\"a\": 1, \"b\": 2}'"],
        );
        check(
            "by hand: oc delete mcp a; windlass resume 1234abcd, and wait",
            &["oc delete mcp a", "windlass resume 1234abcd"],
        );
        check(
            "so: oc edit $(oc get mcp -o name); it has",
            &["oc edit $(oc get mcp -o name)", "oc get mcp -o name"],
        );
        check("note: oc is not on the PATH", &[]);
    }

    #[test]
    fn an_edit_of_many_objects_is_shown_in_a_form_that_oc_accepts() {
        let check = |text: &str, expect: &str| {
            assert_eq!(with_working_edit(text), expect);
            assert_eq!(with_working_edit(expect), expect);
        };
        check("so: oc edit shops -A; it has", "so: oc edit shops -n NAMESPACE; it has");
        check("oc edit jobs -n a -l b=c", "oc edit -n a $(oc get jobs -n a -l b=c -o name)");
        check("oc edit mcp/a", "oc edit mcp/a");
    }

    #[test]
    fn a_command_beyond_the_main_role_names_the_rights_that_it_needs() {
        let check = |workflow: &str, command: &str, expect: Option<&str>| {
            let note = rights_note(workflow, &format!("run `{command}`"));
            let lacking = note.as_deref().map(|it| it.split_once(':').unwrap().0);
            let lacking = lacking.map(|it| it.split_once("may not ").unwrap().1);
            assert_eq!(lacking, expect, "{command}");
        };
        let restore = "hosted-etcd-restore";
        check(
            restore,
            "oc -n clusters-a delete pvc/data-etcd-1 pod/disk",
            Some("delete persistentvolumeclaims"),
        );
        check(
            restore,
            "oc --context hub -n clusters-a scale deployment/etcd --replicas=3",
            Some("patch deployments/scale"),
        );
        let in_guest = "oc --kubeconfig <(hcp create kubeconfig --name a) delete node n";
        check(restore, in_guest, None);
        let update = "eus-update";
        check(update, "oc patch mcp/worker --type=merge -p '{}'", None);
        check(update, "oc adm upgrade --clear", None);
        check(
            update,
            "oc edit -n a $(oc get pvc -n a -l b=c -o name)",
            Some("list persistentvolumeclaims, patch persistentvolumeclaims"),
        );
        check(update, "oc -n a logs deployment/b", None);
        check(
            update,
            "oc -n shop edit pdb web",
            Some("get poddisruptionbudgets, patch poddisruptionbudgets"),
        );
        check("ovn-central-remove", "kubectl exec -n ovn a -c b -- ovn-appctl", None);
        check("ovn-central-remove", "kubectl delete node a", Some("delete nodes"));
    }
}
