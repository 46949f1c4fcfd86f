// `emqttd init`: sets up a broker that does not run yet, with a first user, a certificate and its first stored settings.
// Invariants: it overwrites nothing. User, certificate and settings reach the store in one commit, which is the last step.
import { Clock, Console, Effect, Record, Result, type Schema } from "effect"
import * as path from "node:path"
import { type Upload, uploadRecord } from "../../access/uploads/Upload.ts"
import { makeUser } from "../../access/users/makeUser.ts"
import { storedUser, userKind } from "../../access/users/User.ts"
import { storeSettings } from "../../app/settings/storedOnDisk.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { tomlValue } from "../../config/renderSettings.ts"
import { changeValues } from "../../config/stored/changeValues.ts"
import { shownValue } from "../../config/stored/shownValues.ts"
import { errorLine, fixedAt, valuesInEffect, withStored } from "../../config/stored/withStored.ts"
import { issueCertificate } from "../../listener/certificates/issueCertificate.ts"
import { planForAccessRules, planForUsers } from "../../manage/activation/plans.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { plain } from "../../terminal/render.ts"
import { checkFlags, getAnswers, type InitFlags } from "./answers.ts"
import { createFile, createUploadFile } from "./newFiles.ts"
import { openIdleStore } from "./openIdleStore.ts"
import { prepareSettingsFile, type SharedFlags } from "./prepareSettingsFile.ts"
import { reportOf } from "./report.ts"

type Values = Readonly<Record<string, Schema.Json>>

/** As defaults of the broker, these could lock out clients at an upgrade. */
const forNewBrokers: Values = { "connection.refuse_control_characters": true }

/** Returns the settings that the broker would have with these stored values. */
const tryValues = (base: LoadedSettings, set: Values) =>
  Result.gen(function* () {
    const { values } = yield* changeValues(new Map(), { set })
    return { settings: (yield* withStored(base, values)).settings, stored: valuesInEffect(base, values) }
  }).pipe(
    Effect.fromResult,
    Effect.catch((errors) => exitWith(ExitCode.Usage, errors.map((error) => `emqttd: ${plain(errorLine(error))}`)))
  )

/** Returns the uploads for the store, and the settings of the listener. */
const prepareTls = Effect.fnUntraced(
  function* ({ file = "", settings }: LoadedSettings, stored: ReadonlyArray<Upload>, hosts: ReadonlyArray<string>) {
    const { ca, expiresAt, files, uploads } = issueCertificate(stored, hosts, yield* Clock.currentTimeMillis)
    const caFile = path.join(path.dirname(file), "emqttd-ca.crt")
    yield* createFile(caFile, ca)
    for (const upload of uploads) yield* createUploadFile(settings.node.dataDir, upload)
    return { caFile, expiresAt, hosts, uploads, set: Record.mapKeys(files, (key) => `listeners.tls.${key}`) }
  }
)

const setUp = Effect.fnUntraced(function* (flags: InitFlags, shared: SharedFlags) {
  yield* checkFlags(flags)
  const { base, file, given, isNew, startFlags } = yield* prepareSettingsFile(shared)
  const { engine, ruleCount, uploads, userNames } = yield* openIdleStore(base)
  const hasTls = "listeners.tls.certificate" in given || base.settings.listeners.some(({ type }) => type === "tls")
  const { hosts, password, user } = yield* getAnswers({ ...flags, noTls: flags.noTls || hasTls })
  if (userNames.includes(user)) {
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is a user ${plain(user)} already. Choose another name.`])
  }

  const tls = hosts.length === 0 ? undefined : yield* prepareTls(base, uploads, hosts)
  const { settings, stored } = yield* tryValues(base, { ...given, ...tls?.set })
  const forUsers = planForUsers(settings, { total: userNames.length + 1, names: [user, ...userNames] })
  const forRules = planForAccessRules(settings, { total: ruleCount, stored })
  const isFree = (key: string): boolean => fixedAt(base, key) === undefined
  const defaults = Record.filter(forNewBrokers, (_, key) => isFree(key))
  const wanted: Values = { ...defaults, ...given, ...tls?.set, ...forUsers.set, ...forRules.set }

  const firstUser = storedUser(yield* makeUser(user, password, false, settings.auth_scram))
  yield* storeSettings(engine, base, {
    author: "emqttd init",
    set: Record.filter(wanted, (_, key) => isFree(key)),
    records: [{ kind: userKind, key: user, value: firstUser }, ...tls?.uploads.map(uploadRecord) ?? []]
  })

  const plans = ruleCount > 0 ? [forUsers, forRules] : [forUsers]
  const consequences = plans.filter(({ set }) => Object.keys(set).every(isFree)).flatMap((plan) => plan.consequences)
  const blocked = Object.entries(wanted).flatMap(([key, value]) => {
    const origin = fixedAt(base, key)
    return origin === undefined ? [] : [{ key, origin, value: tomlValue(shownValue(key, value)) }]
  })
  return reportOf({ file, isNewFile: isNew, settings, user, certificate: tls, consequences, blocked, startFlags })
})

export const init = (flags: InitFlags, shared: SharedFlags) =>
  Effect.scoped(setUp(flags, shared)).pipe(
    Effect.flatMap(Console.log),
    Effect.catchTag("SettingsInvalid", ({ errors }) =>
      exitWith(
        errors.every((error) => error.startsWith("--")) ? ExitCode.Usage : ExitCode.Configuration,
        errors
      )),
    Effect.catchTag(
      ["AuthenticatorFailure", "DataDirectoryUnusable", "StoreFailure"],
      ({ message }) => exitWith(ExitCode.InputOutput, [`emqttd: ${message}`])
    )
  )
