// The checks of tests/lint/new_files for JavaScript. Tests run in Node.js, and send functions to the browser.
const globals = require("globals");

module.exports = [
  require("@eslint/js").configs.recommended,
  { languageOptions: { globals: globals.browser } },
  { ignores: ["server/dashboard/**"], languageOptions: { globals: globals.node } },
];
