//! Generates the list and the entries of `docs/reference/recipes.md` from the built-in recipes.

use crate::workload::{Kind, Storage};
use crate::{Adoption, Recipe, built_in};

/// The markers around the generated part of the page.
const MARKERS: (&str, &str) = (
    "<!-- Generated from config/recipes by `KUBESUP_WRITE_DOCS=1 cargo test -p kubesup-recipes`. -->\n",
    "<!-- end of recipes -->\n",
);

fn code<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| format!("`{it}`")).collect();
    items.join(", ")
}

fn row(recipe: &Recipe) -> String {
    let (title, summary) = (&recipe.title, &recipe.summary);
    let anchor = title.to_lowercase().replace(' ', "-");
    let images = code(recipe.images.iter().map(String::as_str));
    format!("| [{title}](#{anchor}) | {images} | {summary} |\n")
}

fn workload(recipe: &Recipe) -> String {
    let mut parts = vec![format!("{:?}", recipe.kind.unwrap_or(Kind::Deployment))];
    parts.extend(recipe.replicas.map(|count| format!("of {count}")));
    if let Some(Storage::Size(size)) = &recipe.storage {
        parts.push(format!("with a claim of {size}"));
    }
    parts.extend(recipe.user.map(|ids| format!("as user {}", ids.uid)));
    parts.join(" ")
}

fn entry(recipe: &Recipe) -> String {
    let example = recipe.example.as_ref().expect("an example");
    let files = recipe.files.entries();
    let files: Vec<_> = files
        .map(|(name, path)| format!("`{name}` → `{path}`"))
        .collect();
    let mut facts = vec![
        format!("| Files | {} |", files.join("<br>")),
        format!("| Workload | {} |", workload(recipe)),
    ];
    let cost = recipe.reload_cost.as_deref();
    let cost = cost.map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
    facts.extend(cost.map(|text| format!("| Cost of an edit | {text} |")));
    facts.push(format!("| Tested version | {} |", recipe.tested_version));
    let mut paragraphs = vec![
        format!("## {}", recipe.title),
        format!(
            "```sh\nkubesup init app --image {} --file {}\n```",
            example.image, example.file
        ),
        format!(
            "| Recipe | `{}` |\n|---|---|\n{}",
            recipe.name,
            facts.join("\n")
        ),
    ];
    let recipe = recipe.expand(&recipe.typical_values());
    paragraphs.extend(recipe.required_lines.map(|lines| {
        format!(
            "Your file needs these lines:\n\n```conf\n{}\n```",
            lines.trim_end()
        )
    }));
    paragraphs.extend(recipe.notes.map(|notes| notes.trim_end().to_owned()));
    paragraphs.extend(adoption(&recipe.adoption));
    paragraphs.join("\n\n") + "\n\n"
}

/// Omits the requirements, because `kubesup adopt` prints each unmet one with its fix.
fn adoption(adoption: &Adoption) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if !adoption.env.is_empty() {
        let names = code(adoption.env.keys().map(String::as_str));
        paragraphs.push(format!("`kubesup adopt` sets {names} in the container."));
    }
    if adoption.needs_command {
        let text = "The reload works only with the recipe's own command, which an adopted workload therefore needs.";
        paragraphs.push(text.to_owned());
    }
    paragraphs
}

#[test]
fn reference_page_matches_recipes() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/recipes.md"
    );
    let page = std::fs::read_to_string(path).expect("the page");
    let (head, rest) = page.split_once(MARKERS.0).expect("start marker");
    let (_, tail) = rest.split_once(MARKERS.1).expect("end marker");
    let rows: String = built_in().iter().map(row).collect();
    let entries: String = built_in().iter().map(entry).collect();
    let expected = format!(
        "{head}{}\n| Program | Images | How it gets an edit |\n|---|---|---|\n{rows}\n{entries}{}{tail}",
        MARKERS.0, MARKERS.1
    );
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        std::fs::write(path, expected).expect("the page is written");
        return;
    }
    assert!(
        page == expected,
        "docs/reference/recipes.md is out of date; run KUBESUP_WRITE_DOCS=1 cargo test -p kubesup-recipes"
    );
}
