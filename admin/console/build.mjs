// Writes dist/, which is committed so that building the broker needs Go alone. sources.sha256 lets
// a Go test see that it was built from the sources beside it.
import { createHash } from "node:crypto";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

await build({
  entryPoints: ["src/main.ts", "src/style.css", "src/index.html", "src/icon.svg"],
  loader: { ".html": "copy", ".svg": "copy" },
  outdir: "dist",
  bundle: true,
  minify: true,
  format: "esm",
});

// Releases must include the license of the bundled library.
copyFileSync("node_modules/lit-html/LICENSE", "lit-html.LICENSE");

const hash = createHash("sha256");
const sources = readdirSync("src", { recursive: true }).filter((name) => name.includes("."));
for (const name of sources.sort()) hash.update(readFileSync(`src/${name}`));
writeFileSync("dist/sources.sha256", `${hash.digest("hex")}\n`);
