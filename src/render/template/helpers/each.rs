//! Implements the filtering block helpers: Habitat's `eachAlive` and kubesup's `eachReady`.

use handlebars::{
    BlockContext, BlockParams, Context, Handlebars, Helper, HelperDef, HelperResult,
    JsonTruthy as _, Output, PathAndJson, RenderContext, RenderError, RenderErrorReason,
    Renderable as _, to_json,
};
use serde_json::{Map, Value};

use super::kind;

/// The filter and index base of a block helper.
#[derive(Debug, Clone, Copy)]
pub(super) struct Each {
    pub(super) name: &'static str,
    /// The key that must be true for an entry to be selected.
    key: &'static str,
    first_index: usize,
}

/// Habitat's helper, which selects entries whose `alive` is true. `@index` starts at 1.
pub(super) const EACH_ALIVE: Each = Each {
    name: "eachAlive",
    key: "alive",
    first_index: 1,
};

/// Selects entries whose `ready` is true. `@index` starts at 0, as in `each`.
pub(super) const EACH_READY: Each = Each {
    name: "eachReady",
    key: "ready",
    first_index: 0,
};

impl HelperDef for Each {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let collection = helper
            .param(0)
            .ok_or(RenderErrorReason::ParamNotFoundForIndex(self.name, 0))?;
        let Some(template) = helper.template() else {
            return Ok(());
        };
        if !collection.value().is_truthy(false) {
            return match helper.inverse() {
                Some(inverse) => inverse.render(registry, context, render, out),
                None if registry.strict_mode() && collection.is_value_missing() => {
                    Err(RenderError::strict_error(collection.relative_path()))
                }
                None => Ok(()),
            };
        }
        let entries = match collection.value() {
            Value::Array(list) => self.of_list(list)?,
            Value::Object(table) => self.of_table(collection.value(), table)?,
            other => {
                return Err(RenderErrorReason::Other(format!(
                    "{}: Param type is not iterable. Argument 1 must be a list or a table, found {}",
                    self.name,
                    kind(other)
                ))
                .into());
            }
        };
        // Use one block for all entries, as the engine's `each` does. Variables persist between iterations.
        let mut block = BlockContext::new();
        match collection.context_path() {
            Some(path) => block.base_path_mut().clone_from(path),
            None => block.set_base_value(collection.value().clone()),
        }
        render.push_block(block);
        for entry in entries {
            if let Some(block) = render.block_mut() {
                self.enter(&entry, collection, helper, block)?;
            }
            template.render(registry, context, render, out)?;
        }
        render.pop_block();
        Ok(())
    }
}

/// The data for one iteration of the block.
struct Entry<'a> {
    value: &'a Value,
    /// The path segment of the entry.
    step: String,
    first: bool,
    /// `None` for table entries, as in Habitat.
    last: Option<bool>,
    /// The 0-based position among the selected entries.
    number: usize,
    /// The key, for table entries only.
    key: Option<&'a str>,
}

impl Each {
    fn of_list<'a>(&self, list: &'a [Value]) -> Result<Vec<Entry<'a>>, RenderError> {
        let mut entries: Vec<Entry<'a>> = Vec::new();
        for (index, value) in list.iter().enumerate() {
            if self.is_selected(value)? {
                entries.push(Entry {
                    value,
                    step: index.to_string(),
                    first: entries.is_empty(),
                    last: Some(false),
                    number: entries.len(),
                    key: None,
                });
            }
        }
        if let Some(last) = entries.last_mut() {
            last.last = Some(true);
        }
        Ok(entries)
    }

    /// Returns all entries of a table if the table itself is selected.
    fn of_table<'a>(
        &self,
        whole: &Value,
        table: &'a Map<String, Value>,
    ) -> Result<Vec<Entry<'a>>, RenderError> {
        if !self.is_selected(whole)? {
            return Ok(Vec::new());
        }
        let entries = table
            .iter()
            .enumerate()
            .map(|(number, (key, value))| Entry {
                value,
                step: key.clone(),
                first: number == 0,
                last: None,
                number,
                key: Some(key),
            });
        Ok(entries.collect())
    }

    /// Returns whether the entry's filter key is true. A non-boolean value is an error, where Habitat panics.
    fn is_selected(&self, entry: &Value) -> Result<bool, RenderError> {
        match entry.get(self.key) {
            None => Ok(false),
            Some(Value::Bool(selected)) => Ok(*selected),
            Some(other) => Err(RenderErrorReason::Other(format!(
                "{}: `{}` of an entry must be a boolean, found {}",
                self.name,
                self.key,
                kind(other)
            ))
            .into()),
        }
    }

    fn enter<'rc>(
        &self,
        entry: &Entry<'_>,
        collection: &PathAndJson<'rc>,
        helper: &Helper<'rc>,
        block: &mut BlockContext<'rc>,
    ) -> HelperResult {
        block.set_local_var("first", to_json(entry.first));
        let index = to_json(entry.number + self.first_index);
        let second = if let Some(key) = entry.key {
            block.set_local_var("key", to_json(key));
            to_json(key)
        } else {
            block.set_local_var("index", index.clone());
            index
        };
        if let Some(last) = entry.last {
            block.set_local_var("last", to_json(last));
        }
        match collection.context_path() {
            Some(path) => {
                block.base_path_mut().clone_from(path);
                block.base_path_mut().push(entry.step.clone());
            }
            None => block.set_base_value(entry.value.clone()),
        }
        let by_path = collection.context_path().is_some();
        set_parameters(block, helper, by_path, entry.value, second)
    }
}

/// Binds the block parameters: `as |entry|`, `as |entry index|` or `as |entry key|`.
fn set_parameters<'rc>(
    block: &mut BlockContext<'rc>,
    helper: &Helper<'rc>,
    by_path: bool,
    entry: &Value,
    second: Value,
) -> Result<(), RenderError> {
    let (name, second_name) = match (helper.block_param(), helper.block_param_pair()) {
        (Some(name), _) => (name, None),
        (None, Some((name, second))) => (name, Some(second)),
        (None, None) => return Ok(()),
    };
    let mut parameters = BlockParams::new();
    if by_path {
        parameters.add_path(name, Vec::new())?;
    } else {
        parameters.add_value(name, entry.clone())?;
    }
    if let Some(name) = second_name {
        parameters.add_value(name, second)?;
    }
    block.set_block_params(parameters);
    Ok(())
}
