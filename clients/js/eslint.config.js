import tseslint from "typescript-eslint";

export default tseslint.config(
  { ignores: ["build", "dist", "*.js", "test/released/*.d.ts"] },
  tseslint.configs.strictTypeChecked,
  tseslint.configs.stylisticTypeChecked,
  {
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      "@typescript-eslint/restrict-template-expressions": "off", // what a node says is quoted as it is
      "@typescript-eslint/no-unused-vars": ["error", { ignoreRestSiblings: true }],
    },
  },
  {
    files: ["test/**"],
    rules: {
      "@typescript-eslint/no-floating-promises": ["error", { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] }],
      "@typescript-eslint/no-non-null-assertion": "off",
    },
  },
  { files: ["test/released/**"], rules: { "@typescript-eslint/no-deprecated": "off" } }, // programs of the last release
);
