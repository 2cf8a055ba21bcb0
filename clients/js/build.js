// Bundles each entry point as an ES module and as CommonJS.
import { readFileSync, writeFileSync } from "node:fs";
import { buildSync } from "esbuild";
import { minify } from "terser";

const names = ["index", "publish", "rooms", "react", "backend"];
const common = { entryPoints: names.map(name => `src/${name}.ts`), bundle: true, minify: true, sourcemap: true, outdir: "dist" };

buildSync({ ...common, format: "esm", target: "es2022", external: ["react", "./index.js", "./rooms.js"] });
// Jest and React Native load this build. Their parsers may not know private methods.
buildSync({ ...common, format: "cjs", target: "es2019", external: ["react"], outExtension: { ".js": ".cjs" } });
for (const name of [...names, "api", "views", "history", "lines", "publish-answer"]) writeFileSync(`dist/${name}.d.cts`, readFileSync(`dist/${name}.d.ts`, "utf8").replace(/(from "\.\/[\w-]+)\.js"/g, '$1.cjs"'));

// Fields that only the client's own classes use. No frame or option may have one of these names.
const internal = [
  "name", "holders", "waiting", "received", "handed", "joined", "owesGap", "offered", "deferred", "removed", "parameters", "connected", "receive", "recheck",
  "latecomers", "postponed", "judged", "isOpen", "ask", "refresh", "reconnect", "report",
  "handlers", "behind", "stored", "gap", "hasMissed", "jobs", "retries", "frame", "end", "turn", "failures",
  "before", "pending", "hasPos", "seen", "failed", "urgent", "newest", "passed", "hold",
];

// Names of two frequent letters compress better than those of one rare character.
const letters = "etisnrohacdlpumfgbvywkxqjz";
const shortNames = { get: n => letters[n % letters.length] + (n < letters.length ? "" : shortNames.get(Math.floor(n / letters.length) - 1)) };

// A second minifier keeps the core small.
const core = await minify(readFileSync("dist/index.js", "utf8"), {
  module: true,
  ecma: 2022,
  compress: { passes: 2, conditionals: false, if_return: false, sequences: false, lhs_constants: false, pure_getters: true, unsafe: true, unsafe_arrows: true },
  mangle: { nth_identifier: shortNames, properties: { nth_identifier: shortNames, builtins: true, regex: new RegExp(`^(${internal.join("|")})$`) } },
  sourceMap: { content: readFileSync("dist/index.js.map", "utf8"), includeSources: true, url: "index.js.map" },
});
writeFileSync("dist/index.js", core.code);
writeFileSync("dist/index.js.map", core.map);
