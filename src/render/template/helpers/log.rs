//! Replaces the built-in `log` helper.

use handlebars::{
    Context, Handlebars, Helper, HelperDef, HelperResult, Output, RenderContext, RenderErrorReason,
};

/// A `log` helper without output. The built-in helper logs its arguments, which can be secret.
pub(super) struct Log;

impl HelperDef for Log {
    fn call<'reg: 'rc, 'rc>(
        &self,
        helper: &Helper<'rc>,
        _: &'reg Handlebars<'reg>,
        _: &'rc Context,
        _: &mut RenderContext<'reg, 'rc>,
        _: &mut dyn Output,
    ) -> HelperResult {
        const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
        let level = helper
            .hash_get("level")
            .and_then(|level| level.value().as_str());
        let is_valid = |level: &str| LEVELS.iter().any(|valid| valid.eq_ignore_ascii_case(level));
        if level.is_none_or(is_valid) {
            Ok(())
        } else {
            let reason = "log: invalid level: expected error, warn, info, debug or trace";
            Err(RenderErrorReason::Other(reason.to_owned()).into())
        }
    }
}
