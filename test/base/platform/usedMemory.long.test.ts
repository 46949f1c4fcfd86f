import { assert, beforeAll, it } from "@effect/vitest"
import { execFile } from "node:child_process"
import { promisify } from "node:util"
import { onlyIf } from "../../support/applicable.ts"
import { sourceProgram } from "../../support/brokerCommand.ts"

const mebibyte = 2 ** 20

let used: Record<"before" | "resident" | "peak" | "after", number>

beforeAll(async () => {
  const { args, command } = sourceProgram("test/base/platform/usedMemoryProgram.ts")
  used = JSON.parse((await promisify(execFile)(command, [...args])).stdout)
})

it("used memory does not count the executable", onlyIf(process.platform === "linux"), () => {
  assert.isBelow(used.before, used.resident - 10 * mebibyte)
})

it("used memory grows with data, and falls after a forced collection", () => {
  assert.isAbove(used.peak, used.before + 128 * mebibyte)
  assert.isBelow(used.after, used.peak - 128 * mebibyte)
})
