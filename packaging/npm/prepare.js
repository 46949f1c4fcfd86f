// The script `prepare`. It builds dist/npm when npm packs the package or installs it from git.
import { execFileSync } from "node:child_process"
import { findBun } from "./findBun.js"

// `npm ci` runs this script too, but it only sets up a checkout.
if (process.env.npm_command !== "ci") {
  const bun = findBun()
  if (bun === undefined) throw new Error("Bun, which builds the package, is missing. Run `npm ci` first.")
  execFileSync(bun, ["scripts/release/npm/buildNpmPackage.ts"], { stdio: "inherit" })
}
