//! Owns what happens where a value that is missing would be printed: nothing is printed, as in Habitat, and a note is made. Never
//! stands in for a helper that is not there: that stays an error.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderError,
    RenderErrorReason, ScopedJson,
};

use crate::template::absent::Notes;

/// What the engine looks for when there is neither a value nor a helper of a name.
pub(in crate::template) const HOOK: &str = "helperMissing";

/// The helper that makes the notes of one rendering. No template can write the name: it has a space.
pub(super) const NOTE: &str = "the note";

/// The engine's hook, which belongs to the registry and hands on to the rendering's own.
pub(in crate::template) struct Hook;

impl HelperDef for Hook {
    /// As an argument of another helper: it would have been a helper.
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
        match render.get_local_helper(NOTE) {
            Some(note) => note.call(helper, registry, context, render, out),
            None => Ok(()),
        }
    }
}

/// Notes the value that is missing.
pub(super) struct Note<'b>(pub(super) &'b Notes);

impl HelperDef for Note<'_> {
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
