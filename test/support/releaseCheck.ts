// For test files that do more in `make release-check` than in CI: more seeds, rounds or cases of a chaos run. The
// release check runs each test file that imports this module, so only test files may import it.
import { onlyIf } from "./applicable.ts"

export const isReleaseCheck = process.env["RELEASE_CHECK"] === "1"

/** The options of a test or suite: `it("name", releaseOnly, ...)`. */
export const releaseOnly = onlyIf(isReleaseCheck)
