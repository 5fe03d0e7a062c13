//! Tests each recipe's `restart-if-changed` with the `lines` of its test data, without the program.

use kubesup_settings::RestartRules;

use crate::support::recipes::{Case, Edit, names};

#[test]
fn only_startup_lines_cause_restart() {
    let mut errors = Vec::new();
    for name in names("config/recipes") {
        let case = Case::load(&name);
        let rules = case.recipe.restart_if_changed.as_deref().unwrap_or("none");
        let rules = match RestartRules::parse(&rules.replace("{{name}}", case.main_file())) {
            Ok(rules) => rules,
            Err(error) => {
                errors.push(format!("{name}: {error}"));
                continue;
            }
        };
        let select = |insert: Option<&String>| {
            let files = case.files(&Edit {
                insert: insert.cloned(),
                ..Edit::default()
            });
            rules.select(files.iter().map(|(name, text)| (&**name, text.as_bytes())))
        };

        let (started, lines) = (select(None), &case.data.lines);
        if rules != RestartRules::default() && lines.restart.is_empty() {
            errors.push(format!("{name}: lines.restart is empty"));
        }
        for (lines, should_restart) in [(&lines.restart, true), (&lines.reload, false)] {
            for line in lines {
                let edited = select(Some(line));
                let change = started.change(&edited).or(edited.forbids_reload().cloned());
                match (change, should_restart) {
                    (None, true) => errors.push(format!("{name}: {line:?} does not restart")),
                    (Some(change), false) => {
                        errors.push(format!("{name}: {line:?} restarts for {change}"));
                    }
                    (Some(_), true) | (None, false) => {}
                }
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
