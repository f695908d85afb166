// make check-javascript uses this for all JavaScript in the repository.

import js from '@eslint/js';
import globals from 'globals';

const given = (...names) => Object.fromEntries(names.map((name) => [name, 'readonly']));

export default [
  js.configs.recommended,
  // Most files run in more than one of a page, a worker and Node. Go comes from wasm_exec.js.
  { languageOptions: { globals: { ...globals.browser, ...globals.worker, ...globals.node, ...given('Go') } } },
  { files: ['scripts/measure/**'], languageOptions: { globals: given('tf') } },
  // The tests put these into the page.
  {
    files: ['scripts/pagetest/**'],
    languageOptions: { globals: given('toldChannel', 'sayChannel', 'shifts', 'flown', 'locks') },
  },
];
