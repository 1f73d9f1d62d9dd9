// Likely bugs in all JavaScript: `.ci/run javascript`. This is CommonJS, so that NODE_PATH finds the packages.
const js = require("@eslint/js");
const globals = require("globals");

const IN_NODE = [".ci/**", "docs/examples/**", "tests/**", "agents/kvagents/web/vendor/icons.js"];

module.exports = [
  { ignores: [".venv/", "build/", "dist/", "site/", "agents/kvagents/web/static/vendor/"] },
  js.configs.recommended,
  {
    rules: {
      "array-callback-return": "error",
      eqeqeq: ["error", "always", { null: "ignore" }],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-new-func": "error",
      "no-self-compare": "error",
      "no-template-curly-in-string": "error",
      "no-unused-vars": ["error", { ignoreRestSiblings: true, argsIgnorePattern: "^_" }],
      "prefer-const": "error",
    },
  },
  { files: IN_NODE, languageOptions: { globals: globals.node } },
  { ignores: IN_NODE, languageOptions: { globals: globals.browser } },
];
