//! Handles missing values: prints an empty string, as Habitat does, and records the reference.
//!
//! A call to an unknown helper is still an error.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderError,
    RenderErrorReason, ScopedJson,
};

use crate::template::undefined::UndefinedRefs;

/// The helper that the engine calls if a name is neither a value nor a helper.
pub(in crate::template) const HOOK: &str = "helperMissing";

/// The name of the helper that records undefined references. The space prevents templates from calling it.
pub(super) const RECORD: &str = "kubesup record";

/// The `helperMissing` hook of the registry, which delegates to the helper of the current render.
pub(in crate::template) struct Hook;

impl HelperDef for Hook {
    /// Fails, because a subexpression is always a helper call.
    fn call_inner<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
    ) -> Result<ScopedJson<'rc>, RenderError> {
        Err(RenderErrorReason::HelperNotFound(helper.name().to_owned()).into())
    }

    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        registry: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        out: &mut dyn Output,
    ) -> HelperResult {
        if !helper.params().is_empty() || !helper.hash().is_empty() {
            return Err(RenderErrorReason::HelperNotFound(helper.name().to_owned()).into());
        }
        match render.get_local_helper(RECORD) {
            Some(recorder) => recorder.call(helper, registry, context, render, out),
            None => Ok(()),
        }
    }
}

/// Records a reference to a missing value.
pub(super) struct RecordMissing<'b>(pub(super) &'b UndefinedRefs);

impl HelperDef for RecordMissing<'_> {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        context: &'rc Context,
        render: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        self.0.missing(helper.name(), context, render);
        Ok(())
    }
}
