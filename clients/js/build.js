// Bundles each entry point as an ES module and as CommonJS.
import { readFileSync, writeFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { minify } from "terser";

const names = ["index", "publish", "rooms", "react", "backend"];
const common = { entryPoints: names.map(name => `src/${name}.ts`), bundle: true, minify: true, sourcemap: true, outdir: "dist" };

buildSync({ ...common, format: "esm", target: "es2022", external: ["react", "./index.js", "./rooms.js"] });
// Jest and React Native load this build. Their parsers may not know private methods.
buildSync({ ...common, format: "cjs", target: "es2019", external: ["react"], outExtension: { ".js": ".cjs" } });
for (const name of [...names, "api", "views"]) writeFileSync(`dist/${name}.d.cts`, readFileSync(`dist/${name}.d.ts`, "utf8").replace(/(from "\.\/\w+)\.js"/g, '$1.cjs"'));

// A second minifier keeps the core within its 7 KB.
const core = await minify(readFileSync("dist/index.js", "utf8"), {
  module: true,
  ecma: 2022,
  compress: { passes: 2 },
  // Fields that only the client's own classes use. No frame or option may have one of these names.
  mangle: { properties: { builtins: true, regex: /^(holders|waiting|received|handed|joined|missed|offered|handlers|behind|parameters|connected|receive|recheck)$/ } },
  sourceMap: { content: readFileSync("dist/index.js.map", "utf8"), includeSources: true, url: "index.js.map" },
});
writeFileSync("dist/index.js", core.code);
writeFileSync("dist/index.js.map", core.map);
