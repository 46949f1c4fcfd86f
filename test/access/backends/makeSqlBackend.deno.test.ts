import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeSqlBackend } from "../../../src/access/backends/makeSqlBackend.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { authenticatorParts } from "../../support/authenticatorParts.ts"

it.effect("the driver is loaded before the time-out of a request runs, and connects only for a request", () =>
  Effect.gen(function* () {
    const steps: Array<string> = []
    const make = makeSqlBackend("mysql", () => {
      steps.push("load")
      return Promise.resolve(() => Effect.sync(() => steps.push("connect")))
    })
    yield* make({ ...defaultSettings.auth_mysql, url: "mysql://localhost/emqttd" }, authenticatorParts())
    assert.deepStrictEqual(steps, ["load"])
  }).pipe(Effect.provide(NodeFileSystem.layer)))
