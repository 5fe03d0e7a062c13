// Builds and updates elements. Untrusted data, such as names, reasons and output, is always inserted as text and never
// as markup.

export const $ = id => document.getElementById(id);

/** Flattens nested lists of nodes and strings, and drops the results of false conditions. */
const flatten = children => children.flat(Infinity).filter(child => child || child === 0);

export function el(name, attributes, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (value || value === 0) node.setAttribute(key, value === true ? '' : value);
  }
  node.append(...flatten(children));
  return node;
}

/**
 * Gives an element new content. Existing nodes are changed in place, so they keep the focus, the selection and their
 * open state. Nodes are not always used, so they must have no event listeners.
 */
export function update(id, content) {
  const focused = document.activeElement;
  patchChildren($(id), el('div', null, content));
  // A node loses the focus if it moves.
  if (focused !== document.activeElement) focused?.focus({preventScroll: true});
}

/** Maps a key to each child: its ID, or its position among the children with the same name and class. */
function keyedChildren(parent) {
  const counts = new Map();
  return new Map(
    Array.from(parent.childNodes, node => {
      const kind = node.id || `${node.nodeName}.${node.className}`;
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      return [`${kind} ${counts.get(kind)}`, node];
    }),
  );
}

function patchChildren(parent, model) {
  const [existing, wanted] = [keyedChildren(parent), keyedChildren(model)];
  for (const [key, node] of existing) {
    if (!wanted.has(key)) node.remove();
  }
  let next = parent.firstChild;
  for (const [key, child] of wanted) {
    const node = existing.get(key) ?? child;
    if (node !== child) patch(node, child);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function patch(node, model) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== model.data) node.data = model.data;
    return;
  }
  // The user's choice to open or close an element stays until its default changes.
  if (node.dataset.default === model.dataset.default) model.toggleAttribute('open', node.hasAttribute('open'));
  for (const name of node.getAttributeNames()) {
    if (!model.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const {name, value} of model.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  patchChildren(node, model);
}

/** Sets the text only if it has changed, because screen readers announce every write to a live region. */
export function setText(id, text) {
  if ($(id).textContent !== text) $(id).textContent = text;
}
