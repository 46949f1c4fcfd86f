// Skips tests that do not apply to this system, user or runtime. CI counts every other skipped test as a failure, so
// never use these functions for a missing program.
import type { TestContext } from "vitest"

/** The options of a test or suite: `it("name", onlyIf(isRoot), ...)`. */
export const onlyIf = (applies: boolean) => applies ? {} : { skip: true, meta: { isInapplicable: true } }

/** For a condition that is known only while the test runs. */
export const skipUnless = (context: TestContext, applies: boolean, reason: string): void => {
  if (applies) return
  Object.assign(context.task.meta, { isInapplicable: true })
  context.skip(reason)
}
