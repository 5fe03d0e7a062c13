//! Looks up the recipes that the command embeds.

use std::sync::LazyLock;

use crate::Recipe;

/// The name and the text of each file in `config/recipes`, in alphabetical order.
const SOURCES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/recipes.rs"));

/// A test validates each file, so that a command need not compile the patterns of all recipes.
static RECIPES: LazyLock<Vec<Recipe>> = LazyLock::new(|| {
    let sources = SOURCES.iter();
    sources
        .filter_map(|(name, text)| Recipe::decode(name, text).ok())
        .collect()
});

/// Returns the built-in recipes, in alphabetical order.
pub fn built_in() -> &'static [Recipe] {
    &RECIPES
}

/// Returns the built-in recipe with this name.
pub fn named(name: &str) -> Option<&'static Recipe> {
    built_in().iter().find(|recipe| recipe.name == name)
}

/// Returns the built-in recipe for an image reference.
pub fn for_image(reference: &str) -> Option<&'static Recipe> {
    built_in().iter().find(|recipe| recipe.is_for(reference))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_is_valid() {
        let errors = SOURCES
            .iter()
            .filter_map(|(name, text)| Recipe::parse(name, text).err());
        let errors: Vec<_> = errors.flatten().map(|it| it.to_string()).collect();
        assert!(errors.is_empty(), "{errors:#?}");
        assert_eq!(built_in().len(), SOURCES.len());
    }

    #[test]
    fn every_recipe_is_documented_and_owns_its_images() {
        for recipe in built_in() {
            let name = &recipe.name;
            let example = recipe.example.as_ref().expect(name);
            let texts = [&recipe.title, &recipe.summary, &recipe.tested_version];
            assert!(texts.iter().all(|text| !text.is_empty()), "{name}");
            assert!(recipe.files.place(&example.file).is_some(), "{name}");
            assert!(recipe.program().is_some(), "{name} has no chart command");
            for image in recipe.images.iter().chain([&example.image]) {
                let chosen = for_image(&image.replace('*', ""));
                assert_eq!(chosen.map(|it| &it.name), Some(name), "{image}");
            }
        }
    }
}
