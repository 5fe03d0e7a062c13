//! Lists objects in pages, so that the size of a response does not depend on the size of the cluster.

use kube::api::ListParams;
use kube::core::ObjectList;

/// The number of objects in one response. This is the default of kubectl's `--chunk-size`.
pub const PAGE_SIZE: u32 = 500;

/// Requests each page with `list`, and passes its objects to `consume` before it requests the next page.
///
/// A page has up to [`PAGE_SIZE`] objects, unless `parameters` has a limit. All pages belong to one version of the
/// collection. `list` applies the timeout, so each page has its own. After an error, the consumed pages are incomplete.
///
/// ```ignore
/// let list = |page| async move { call(operation, PODS.grant(&[]), api.list(&page)).await };
/// for_each_page(ListParams::default(), list, |pods| all.extend(pods)).await?;
/// ```
pub async fn for_each_page<K: Clone, E, F: Future<Output = Result<ObjectList<K>, E>>>(
    mut parameters: ListParams,
    mut list: impl FnMut(ListParams) -> F,
    mut consume: impl FnMut(Vec<K>),
) -> Result<(), E> {
    parameters.limit.get_or_insert(PAGE_SIZE);
    loop {
        let page = list(parameters.clone()).await?;
        consume(page.items);
        // With a selector, a page can be empty although more pages follow.
        parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if parameters.continue_token.is_none() {
            return Ok(());
        }
    }
}
