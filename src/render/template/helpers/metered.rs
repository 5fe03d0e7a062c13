//! Implements the helpers that `meter` inserts into templates. These helpers charge the budget and add no output.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderError,
    Renderable as _,
};
use serde_json::Value;

use super::Scope;
use crate::template::budget::Budget;
use crate::template::meter;

/// The bytes for each character when a partial with hash arguments converts a string into a table.
const BYTES_PER_CHAR: usize = 128;

/// The length of a scope's path, in bytes, that doubles the cost of a step. Each read traverses the whole path.
const BYTES_OF_PATH: usize = 512;

/// Registers the metering helpers. An error aborts the file, which releases any values that these helpers still hold.
pub(super) fn register<'rc>(render: &mut RenderContext<'_, 'rc>, scope: Scope<'rc>) {
    let budget = scope.budget;
    render.register_local_helper(meter::STEP, Box::new(Step(budget)));
    render.register_local_helper(meter::RELEASE, Box::new(Release(budget)));
    for (name, whole) in [(meter::COPY, false), (meter::WHOLE, true)] {
        render.register_local_helper(name, Box::new(Copy { budget, whole }));
    }
    render.register_local_helper(meter::PARTIAL, Box::new(Partial(budget)));
    render.register_local_helper(meter::RETAIN, Box::new(Retain(budget)));
}

struct Step<'b>(&'b Budget);

impl HelperDef for Step<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        _: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        let weight = helper.param(0).and_then(|weight| weight.value().as_u64());
        let path: usize = render
            .block()
            .map_or(0, |block| block.base_path().iter().map(String::len).sum());
        let path_factor = 1 + (path / BYTES_OF_PATH) as u64;
        self.0
            .step(weight.unwrap_or(1).saturating_mul(path_factor))?;
        Ok(())
    }
}

struct Release<'b>(&'b Budget);

impl HelperDef for Release<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let held = helper.param(0).and_then(|held| held.value().as_u64());
        let mark = self.0.enter(held.unwrap_or(1));
        inner(helper, registry, context, render, out)?;
        self.0.release(mark);
        Ok(())
    }
}

struct Copy<'b> {
    budget: &'b Budget,
    /// Whether to also charge for values that are passed by reference.
    whole: bool,
}

impl HelperDef for Copy<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        for parameter in helper.params() {
            if self.whole || parameter.context_path().is_none() {
                self.budget.copy(parameter.value())?;
            }
        }
        Ok(())
    }
}

struct Partial<'b>(&'b Budget);

impl HelperDef for Partial<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        let flag = |at| {
            helper
                .param(at)
                .is_some_and(|flag| flag.value() == &Value::Bool(true))
        };
        if flag(0) {
            self.copy(scope(context, render), flag(1))?;
        }
        for parameter in helper.params().iter().skip(2) {
            // The value is copied once as a parameter and once into the partial's context.
            self.copy(parameter.value(), flag(1))?;
            self.copy(parameter.value(), false)?;
        }
        Ok(())
    }
}

impl Partial<'_> {
    fn copy(&self, value: &Value, with_hash: bool) -> Result<(), RenderError> {
        if let (Value::String(text), true) = (value, with_hash) {
            self.0.allocate(text.len().saturating_mul(BYTES_PER_CHAR))?;
        }
        Ok(self.0.copy(value)?)
    }
}

/// Returns the value that relative paths resolve against.
fn scope<'a>(context: &'a Context, render: &'a RenderContext<'_, '_>) -> &'a Value {
    let Some(block) = render.block() else {
        return context.data();
    };
    block.base_value().unwrap_or_else(|| {
        let step = |value: &'a Value, step: &String| match value {
            Value::Array(list) => list.get(step.parse::<usize>().ok()?),
            other => other.get(step),
        };
        let found = block.base_path().iter().try_fold(context.data(), step);
        found.unwrap_or(&Value::Null)
    })
}

struct Retain<'b>(&'b Budget);

impl HelperDef for Retain<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        let mut counted = Counted {
            out,
            budget: self.0,
        };
        inner(helper, registry, context, render, &mut counted)
    }
}

/// An output that charges all writes as retained memory.
struct Counted<'a> {
    out: &'a mut dyn Output,
    budget: &'a Budget,
}

impl Output for Counted<'_> {
    fn write(&mut self, text: &str) -> std::io::Result<()> {
        self.budget
            .retain(text.len())
            .map_err(std::io::Error::other)?;
        self.out.write(text)
    }
}

fn inner<'reg: 'rc, 'rc>(
    helper: &Helper<'rc>,
    registry: &'reg Handlebars<'reg>,
    context: &'rc Context,
    render: &mut RenderContext<'reg, 'rc>,
    out: &mut dyn Output,
) -> HelperResult {
    match helper.template() {
        Some(template) => template.render(registry, context, render, out),
        None => Ok(()),
    }
}
