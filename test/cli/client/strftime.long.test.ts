// The dates of `emqttd sub -F` beside those of date(1), which uses the C library as mosquitto_sub does.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { strftime } from "../../../src/cli/client/strftime.ts"
import { onlyIf } from "../../support/applicable.ts"

const letters = [..."aAbBcCdDeFgGhHIjklmMpPrRsSTuUVwWxXyYzZ"]
const theirs = (seconds: number): string =>
  spawnSync("date", ["-d", `@${seconds}`, `+${letters.map((letter) => `%${letter}`).join("|")}`], {
    encoding: "utf8",
    env: { ...process.env, LC_ALL: "C" }
  }).stdout?.trim()
const isGnu = /^\w{3}\|/.test(theirs(0) ?? "")

describe("strftime", onlyIf(isGnu), () => {
  // The ends of years, where weeks belong to another year, midnight, noon and a leap day.
  it.each([
    "2020-02-29T12:00:00Z",
    "2020-12-31T23:59:59Z",
    "2021-01-01T00:00:00Z",
    "2024-12-30T00:30:00Z",
    "2026-07-05T13:05:09Z",
    "2027-01-03T09:00:00Z"
  ])("%s", (time) => {
    const date = new Date(time)
    assert.strictEqual(letters.map((letter) => strftime(letter, date)).join("|"), theirs(date.getTime() / 1000))
  })
})
