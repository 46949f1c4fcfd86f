// The file of the cluster's secret, as editors and shells save it.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { readSecrets } from "../../src/cluster/readClusterFiles.ts"

it.for(["utf8", "utf16le"])("a secret in %s with a byte-order mark is the same secret", (encoding, context) => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-secret-"))
  context.onTestFinished(() => rmSync(folder, { recursive: true }))
  const secretFile = join(folder, "secret")
  writeFileSync(secretFile, Buffer.from("\ufeffopen sesame\r\n", encoding))
  assert.deepStrictEqual(Effect.runSync(readSecrets({ ...defaultSettings.cluster, secretFile })), ["open sesame"])
})
