//! A plan as a comment on a pull request.
//!
//! Text that may come from a cluster or a file is printed as code. There it can't become markup, a
//! link or a mention.

use windlass_engine::secrets::scrub;
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::wrap::wrap;

/// GitHub takes 65,536 characters. The rest is for a pipeline's own lines.
const LONGEST: usize = 60_000;

/// What the table may take of that, and each block of text.
const TABLE: usize = 20_000;
const BLOCK: usize = 12_000;

/// A block scrolls sideways instead of wrapping.
const WIDTH: usize = 110;

/// In a longer table, similar clusters share a row.
const ROWS: usize = 60;

/// How many clusters such a row names.
const NAMED: usize = 3;

#[derive(Default)]
pub struct PlanReview {
    pub title: String,
    /// A start on one cluster has the page for a change board, in place of the head.
    pub(crate) page: Option<String>,
    /// What would happen, in our own words only.
    pub verdict: String,
    pub facts: Vec<(&'static str, String)>,
    pub digest: String,
    pub clusters: Vec<ReviewRow>,
    /// What a reviewer must not miss. Empty ones are left out.
    pub(crate) notices: Vec<(&'static str, String)>,
    /// Each distinct plan.
    pub plans: Vec<String>,
}

#[derive(Default)]
pub struct ReviewRow {
    pub name: String,
    pub state: &'static str,
    pub wave: String,
    pub from: String,
    pub to: String,
    pub ends: String,
    /// An index into [`PlanReview::plans`].
    pub plan: Option<usize>,
}

impl PlanReview {
    fn head(&self) -> String {
        let mut text = format!("### windlass plan: {}\n\n", code(&self.title, 200));
        text.extend(["**", &self.verdict, "**\n\n"]);
        let digest = ("Digest", self.digest.clone());
        let facts = self.facts.iter().chain([&digest]);
        for (label, fact) in facts.filter(|(_, fact)| !fact.is_empty()) {
            text.line(format!("- {label}: {}", code(fact, 1000)));
        }
        text + &self.table()
    }

    pub fn markdown(&self) -> String {
        let mut text = self.page.clone().unwrap_or_else(|| self.head());
        let notices = self.notices.iter().filter(|(_, lines)| !lines.is_empty());
        let notices = notices.map(|(title, lines)| format!("\n#### {title}\n\n{}", block(lines)));
        let plans = self.plans.iter().enumerate().map(|(index, plan)| {
            let clusters = self.clusters.iter().filter(|one| one.plan == Some(index));
            format!(
                "\n<details><summary>Plan {}, for {}</summary>\n\n{}\n</details>\n",
                index + 1,
                format::count(clusters.count().max(1), "cluster"),
                block(plan)
            )
        });
        let (kept, left_out) = fitting(notices.chain(plans), LONGEST.saturating_sub(text.len()));
        text += &kept;
        if left_out > 0 {
            text.extend(["\n", &cut(left_out, "more section")]);
        }
        text
    }

    fn table(&self) -> String {
        if self.clusters.is_empty() {
            return String::new();
        }
        let mut groups: Vec<Vec<&ReviewRow>> = Vec::new();
        for cluster in &self.clusters {
            let mut candidates = groups.iter_mut().filter(|_| self.clusters.len() > ROWS);
            match candidates.find(|group| group[0].is_like(cluster)) {
                Some(group) => group.push(cluster),
                None => groups.push(vec![cluster]),
            }
        }
        let (rows, left_out) = fitting(groups.iter().map(|group| row(group)), TABLE);
        let head = "| Cluster | State | Wave | From | To | Ends | Plan |";
        let mut text = format!("\n{head}\n{}|\n{rows}", "|---".repeat(7));
        if left_out > 0 {
            text.extend(["\n", &cut(left_out, "more row")]);
        }
        text
    }
}

fn cut(count: usize, what: &str) -> String {
    let count = format::count(count, what);
    format!("{count} did not fit. With -v in place of -o markdown, everything is printed.\n")
}

impl ReviewRow {
    fn is_like(&self, other: &Self) -> bool {
        (self.state, &self.wave, self.plan) == (other.state, &other.wave, other.plan)
            && (&self.from, &self.to) == (&other.from, &other.to)
    }
}

fn row(group: &[&ReviewRow]) -> String {
    let cell = |text: &str| code(text, 100).replace('|', "¦");
    let names = group.iter().take(NAMED).map(|one| cell(&one.name));
    let more = match group.len().saturating_sub(NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let first = group[0];
    let ends = group.iter().map(|one| one.ends.as_str()).max();
    let cells = [
        names.collect::<Vec<_>>().join(", ") + &more,
        first.state.to_owned(),
        cell(&first.wave),
        cell(&first.from),
        cell(&first.to),
        cell(ends.unwrap_or_default()),
        first.plan.map_or_else(String::new, |index| (index + 1).to_string()),
    ];
    format!("| {} |\n", cells.join(" | "))
}

/// The first parts, as far as there is room, and the number of the others.
fn fitting(mut parts: impl Iterator<Item = String>, room: usize) -> (String, usize) {
    let mut text = String::new();
    while let Some(part) = parts.next() {
        if text.len() + part.len() > room {
            return (text, 1 + parts.count());
        }
        text += &part;
    }
    (text, 0)
}

fn code(text: &str, width: usize) -> String {
    match format::one_line(&scrub(text), width).replace('`', "'") {
        text if text.is_empty() => text,
        text => format!("`{text}`"),
    }
}

fn block(text: &str) -> String {
    let text = scrub(text);
    let lines = text.trim_end().lines();
    let lines = lines.map(|line| wrap(line, WIDTH, 4).join("\n") + "\n");
    let (mut lines, left_out) = fitting(lines, BLOCK);
    if left_out > 0 {
        lines += &cut(left_out, "more line");
    }
    // Nothing else can end the block.
    let lines = lines.replace("```", "'''");
    format!("```text\n{lines}```\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(clusters: usize, plans: usize, text: &str) -> PlanReview {
        let cluster = |index: usize| ReviewRow {
            name: format!("{text}-{index}"),
            state: "starts",
            wave: text.to_owned(),
            from: text.to_owned(),
            to: text.to_owned(),
            ends: text.to_owned(),
            plan: Some(index % plans),
        };
        PlanReview {
            title: text.to_owned(),
            page: None,
            verdict: "Starts.".to_owned(),
            digest: text.to_owned(),
            facts: vec![("Reason", text.to_owned())],
            clusters: (0..clusters).map(cluster).collect(),
            notices: vec![("Warnings", format!("{text}\n").repeat(clusters))],
            plans: vec![format!("{text}\n").repeat(5); plans],
        }
    }

    #[test]
    fn a_thousand_clusters_fit_into_a_comment_and_what_is_cut_is_counted() {
        let alike = review(1000, 2, "shop").markdown();
        assert!(alike.contains("| `shop-1`, `shop-3`, `shop-5` and 497 more | starts |"));
        assert!(alike.contains("Plan 2, for 500 clusters") && !alike.contains("did not fit"));
        let different = review(1000, 1000, &"é".repeat(60)).markdown();
        assert!(different.len() < 65_536, "{}", different.len());
        for cut in ["more rows", "more lines", "more sections"] {
            assert!(different.contains(&format!("{cut} did not fit")), "{cut}");
        }
        let lines = different.lines().filter(|line| line.contains("did not fit"));
        assert!(lines.into_iter().all(|line| line.starts_with(char::is_numeric)));
        let count = |tag: &str| different.matches(tag).count();
        assert!(count("<details>") > 0 && count("<details>") == count("</details>"));
    }

    #[test]
    fn foreign_text_stays_in_code() {
        let text = "` @all | <b>x</b> \\\n````\n</details>\r```\n@all [x](https://example.com) `";
        let markdown = review(2, 1, text).markdown();
        let mut is_fenced = false;
        for line in markdown.split(['\n', '\r']) {
            if line.trim_start().starts_with("```") {
                is_fenced = !is_fenced;
            } else if !is_fenced {
                let prose: String = line.split('`').step_by(2).collect();
                assert!(!prose.contains(['@', '[', '\\']), "{line}");
                assert!([0, 8].contains(&line.matches('|').count()) || !line.starts_with('|'));
            }
        }
        assert!(!is_fenced && markdown.contains("@all"));
    }
}
