// The script `prepare`. It builds dist/npm when npm packs the package or installs it from git.
import { spawnSync } from "node:child_process"
import { findBun } from "./findBun.js"

/** With -g, npm gives a clone no development tools, and leaves a link to it after it has deleted it. */
const advice =
  process.env.npm_config_global === "true"
    ? "npm cannot build a package during an installation with -g. Run `npm pack URL`, and install the file that it makes."
    : "Bun, which builds the package, is missing. Run `npm ci` first."

// `npm ci` runs this script too, but it only sets up a checkout.
if (process.env.npm_command !== "ci") {
  const bun = findBun()
  if (bun === undefined) {
    console.error(`emqttd: ${advice}`)
    process.exit(1)
  }
  process.exit(spawnSync(bun, ["scripts/release/npm/buildNpmPackage.ts"], { stdio: "inherit" }).status ?? 1)
}
