import js from "@eslint/js";

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "prefer-const": "error",
      "no-undef": "off", // tsc checks this, and knows the globals of Node.js
    },
  },
];
