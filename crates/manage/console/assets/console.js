// Keeps pages up to date and forms filled in, reads the secret of a sign-in link, and copies and generates values. Forms work without this script.
'use strict';

const REGION = '[data-refresh]';
const ACTIONS = '.title .actions';
const LOAD_TIMEOUT = 30000;

// No event reports that a navigation was abandoned, so it counts as pending for a limited time.
let navigationDeadline = 0;
addEventListener('beforeunload', () => (navigationDeadline = performance.now() + LOAD_TIMEOUT));
addEventListener('pageshow', () => (navigationDeadline = 0));

// Replacing the region would take away the reader's selection, or clear a checkbox.
function isInUse(region) {
  const selection = getSelection();
  return document.hidden || region.querySelector('input:checked') || (!selection.isCollapsed && region.contains(selection.anchorNode));
}

function replace(region, fresh) {
  const link = region.contains(document.activeElement) && document.activeElement.getAttribute('href');
  const target = link && [...fresh.querySelectorAll('a')].find((other) => other.getAttribute('href') === link);
  // A link with the keyboard's focus must not disappear, except in the last update.
  if (link && !target && fresh.matches(REGION) && document.activeElement.matches(':focus-visible')) return;
  if (!fresh.isEqualNode(region)) region.replaceWith(fresh);
  if (target) target.focus({ preventScroll: true });
}

// An unchanged button or question keeps its focus, and stays open.
function replaceActions(actions, fresh) {
  const current = [...actions.children];
  const next = [...fresh.children];
  next.forEach((action, index) => {
    if (!current[index]) actions.append(action);
    else if (current[index].innerHTML !== action.innerHTML) current[index].replaceWith(action);
  });
  for (const action of current.slice(next.length)) action.remove();
}

async function refresh(region) {
  const response = await fetch(location.href, { headers: { 'Hookgate-Update': '1' }, signal: AbortSignal.timeout(LOAD_TIMEOUT) });
  if (response.redirected) {
    // The session has ended. A reload would cancel a pending navigation.
    if (performance.now() >= navigationDeadline) location.reload();
    return;
  }
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  const fresh = page.querySelector(`${REGION}, [data-progress]`);
  if (!fresh) throw new Error(response.statusText);
  replace(region, fresh);
  for (const part of page.querySelectorAll('[id][data-live]')) {
    const current = document.getElementById(part.id);
    if (current && !current.isEqualNode(part)) current.replaceWith(part);
  }
  // The work that the page follows has ended, which also changes its buttons.
  if (!fresh.matches(REGION)) replaceActions(document.querySelector(ACTIONS), page.querySelector(ACTIONS));
}

async function follow() {
  for (let region; (region = document.querySelector(REGION)); ) {
    await new Promise((resolve) => setTimeout(resolve, region.dataset.refresh * 1000));
    if (isInUse(region)) continue;
    document.getElementById('stale').hidden = await refresh(region).then(() => true, () => false);
  }
}

// Replacing the entry of the browser's history also keeps a reload from submitting a form again.
const remember = (state, url) => history.replaceState({ ...history.state, ...state }, '', url);

// A link may have a secret in its fragment, which is never sent to a server. Signing in still takes a click.
function readFragment() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  for (const name of ['token', 'code']) {
    const [input, value] = [document.getElementById(name), fragment.get(name) ?? history.state?.[name]];
    if (!input || !value) continue;
    input.value = value;
    // Unlike a token, a code works only once, so it can stay in the history for a reload.
    remember(name === 'code' ? { code: value } : {}, location.pathname + location.search);
    const form = document.getElementById('link');
    if (!form?.hidden) continue;
    form.hidden = false;
    document.querySelector('.notice')?.remove();
  }
}
readFragment();
addEventListener('hashchange', readFragment);

// Back and a reload restore a form's input, except for secrets, unless its object has changed since.
const FORM = 'main :is(form.editor, form.card)';
const typedInputs = [...document.querySelectorAll(`${FORM} :is(input, textarea, select)[name]`)].filter(
  (input) => !input.matches('[type=hidden], [type=file], [type=password], [autocomplete=new-password], [data-secret]'),
);
const formVersion = [document.querySelector(`${FORM} [name=etag]`)?.value, ...typedInputs.map(({ name }) => name)].join();
const valueProperty = ({ type }) => (type === 'checkbox' ? 'checked' : 'value');

function rememberForm() {
  try {
    remember({ formVersion, values: typedInputs.map((input) => input[valueProperty(input)]) });
  } catch {
    // Safari limits the rate of these calls. A later event stores the input.
  }
}
if (history.state?.formVersion === formVersion) {
  typedInputs.forEach((input, index) => {
    if (input[valueProperty(input)] === history.state.values[index]) return;
    input[valueProperty(input)] = history.state.values[index];
    input.closest('details')?.setAttribute('open', '');
  });
}
rememberForm();
for (const name of ['input', 'change']) addEventListener(name, rememberForm);

addEventListener('click', ({ target }) => {
  const { copy, generate } = target.dataset ?? {};
  if (copy) {
    getSelection().selectAllChildren(document.getElementById(copy));
    // `navigator.clipboard` would need HTTPS.
    if (document.execCommand('copy')) target.textContent = 'Copied';
  } else if (generate) {
    const input = document.getElementById(generate);
    input.type = 'text';
    input.value = `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))))}`;
    input.select();
  }
});

// Saving may take a while, and a second click would report that the first one's name is in use.
addEventListener('submit', (event) => {
  const form = event.target;
  if (form.method !== 'post') return;
  if (form.ariaBusy) event.preventDefault();
  form.ariaBusy = 'true';
  setTimeout(() => (form.ariaBusy = null), form.enctype === 'multipart/form-data' ? 60000 : 10000);
});
addEventListener('pageshow', () => document.querySelectorAll('form').forEach((form) => (form.ariaBusy = null)));

// Empty fields would clutter a URL that people share.
addEventListener('formdata', ({ target, formData }) => {
  if (target.method !== 'get') return;
  for (const [name, value] of [...formData]) if (value === '') formData.delete(name);
}, true);

addEventListener('keydown', ({ key }) => {
  const question = key === 'Escape' && document.querySelector('details.confirm[open]');
  if (!question) return;
  question.open = false;
  question.querySelector('summary').focus();
});

follow();
