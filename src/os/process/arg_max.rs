//! Checks that the arguments and the environment of a program fit within the kernel's size limit.

use rustix::process::{Resource, getrlimit};

/// The minimum (`ARG_MAX`) and the maximum (three quarters of the default stack) of the Linux limit.
const KERNEL_RANGE: (u64, u64) = (128 * 1024, 6 * 1024 * 1024);

/// Bytes reserved for the program path, the interpreter path and a few arguments.
///
/// More than three times the maximum path length.
const RESERVED_BYTES: u64 = 16 * 1024;

/// The kernel also counts a pointer for each string.
const POINTER: usize = size_of::<usize>();

/// Returns an error message if strings of these lengths, plus kubesup's environment, exceed the limit.
pub fn size_error(extra: impl Iterator<Item = usize>) -> Option<String> {
    let inherited = std::env::vars_os().map(|(name, value)| name.len() + 1 + value.len());
    let stack = getrlimit(Resource::Stack).current;
    check_size(inherited.chain(extra), stack)
}

fn check_size(lengths: impl Iterator<Item = usize>, stack: Option<u64>) -> Option<String> {
    let needed: usize = lengths.map(|length| length + 1 + POINTER).sum();
    let needed = u64::try_from(needed).unwrap_or(u64::MAX);
    let (min, max) = KERNEL_RANGE;
    let limit = stack.map_or(max, |stack| stack / 4).clamp(min, max);
    (needed + RESERVED_BYTES > limit).then(|| {
        format!(
            "{} KiB of variables and arguments exceed the system limit of {} KiB (a quarter of the stack size limit)",
            needed.div_ceil(1024),
            limit / 1024
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_quarter_of_stack_within_kernel_range() {
        let kib = |count: usize| std::iter::repeat_n(1023 - POINTER, count);
        let stack = Some(8 << 20);
        assert_eq!(check_size(kib(2032), stack), None);
        let size_error = check_size(kib(2033), stack).expect("the limit is exceeded");
        assert!(
            size_error.starts_with(
                "2033 KiB of variables and arguments exceed the system limit of 2048 KiB"
            ),
            "{size_error}"
        );
        assert_eq!(check_size(kib(112), Some(1)), None);
        assert!(check_size(kib(113), Some(1)).is_some());
        assert_eq!(check_size(kib(6128), None), None);
        assert!(check_size(kib(6129), None).is_some());
    }

    #[test]
    fn accepts_small_and_rejects_huge_environment() {
        // The sizes are far below and far above any possible limit.
        assert_eq!(size_error([1000].into_iter()), None);
        assert!(size_error([8 << 20].into_iter()).is_some());
    }
}
