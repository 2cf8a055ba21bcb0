// Bundles each entry point as an ES module and as CommonJS.
import { copyFileSync } from "node:fs";
import { buildSync } from "esbuild";

const names = ["index", "publish"];
const common = { entryPoints: names.map(name => `src/${name}.ts`), bundle: true, minify: true, sourcemap: true, outdir: "dist" };

buildSync({ ...common, format: "esm", target: "es2022" });
// Jest and React Native load this build. Their parsers may not know private methods.
buildSync({ ...common, format: "cjs", target: "es2019", outExtension: { ".js": ".cjs" } });
for (const name of names) copyFileSync(`dist/${name}.d.ts`, `dist/${name}.d.cts`);
