// `emqttd init`: sets up a broker that does not run yet, with a first user, an account, a certificate and its first
// stored settings. It overwrites nothing. They all reach the store in one commit, which is the last step.
import { Clock, Console, Effect, Record, Result } from "effect"
import * as path from "node:path"
import { accountKind, storedAccount } from "../../access/accounts/Account.ts"
import { generatePassword } from "../../access/authentication/passwords/generatePassword.ts"
import { type Upload, uploadRecord } from "../../access/uploads/Upload.ts"
import { makeUser, userError } from "../../access/users/makeUser.ts"
import { newNameError } from "../../access/users/nameError.ts"
import { storedUser, userKind } from "../../access/users/User.ts"
import { catalog } from "../../app/settings/catalog.ts"
import { storeSettings } from "../../app/settings/storedOnDisk.ts"
import { readStepNames, upgradeRecord } from "../../app/upgrade/UpgradeRecord.ts"
import { hints, installationOf } from "../../base/platform/installation.ts"
import { hasPerson } from "../../base/terminal/askLine.ts"
import { askOnce, askPassword } from "../../base/terminal/askPassword.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { hostWarnings, ownHosts } from "../../broker/listener/certificates/hostNames.ts"
import {
  expiredCaError,
  findCa,
  issueCertificate,
  newKeys
} from "../../broker/listener/certificates/issueCertificate.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { tomlValue } from "../../config/renderSettings.ts"
import type { KeyType } from "../../config/sections/acme.ts"
import type { Settings } from "../../config/Settings.ts"
import { shownValue } from "../../config/stored/shownValues.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import { planForAccessRules, planForUsers } from "../../manage/activation/plans.ts"
import type { InitStep } from "../../manage/feature/Commands.ts"
import { type AcmeFlags, acmeRow, acmeSteps, acmeValues } from "./acmeValues.ts"
import { askOrEnd, badUsage } from "./askOrEnd.ts"
import { type AccountFlags, accountFlagsError, firstAccount } from "./firstAccount.ts"
import { createFile, createUploadFile, prepareSettingsFile, type SharedFlags } from "./newFiles.ts"
import { openIdleStore } from "./openIdleStore.ts"
import { shareDataDirectory, shareFile } from "./shareWithService.ts"
import { hostsIn, tryValues, type Values, withValues } from "./values.ts"

/** Returns the uploads for the store, and the settings of the listener. */
const prepareTls = Effect.fnUntraced(
  function* (
    { file = "", settings }: LoadedSettings,
    stored: ReadonlyArray<Upload>,
    hosts: ReadonlyArray<string>,
    keyType: KeyType
  ) {
    const keys = yield* newKeys(keyType)
    const now = yield* Clock.currentTimeMillis
    const expired = expiredCaError(findCa(stored, keyType), now)
    if (expired !== undefined) return yield* badUsage(expired)
    const { ca, expiresAt, files, uploads } = issueCertificate(stored, hosts, now, keys)
    const caFile = path.join(path.dirname(file), "emqttd-ca.crt")
    yield* createFile(caFile, ca)
    yield* shareFile(caFile, settings.node.dataDir)
    for (const upload of uploads) yield* createUploadFile(settings.node.dataDir, upload)
    return { caFile, expiresAt, hosts, uploads, set: Record.mapKeys(files, (key) => `listeners.tls.${key}`) }
  }
)

const setUp = Effect.fnUntraced(function* (flags: InitFlags, shared: SharedFlags, steps: ReadonlyArray<InitStep>) {
  yield* checkFlags(flags)
  const { base, file, given: ofFlags, isNew, startFlags } = yield* prepareSettingsFile(shared)
  const acme = yield* acmeValues(flags, base, ofFlags)
  if (isNew) yield* shareFile(file, base.settings.node.dataDir)
  yield* shareDataDirectory(file, base.settings.node.dataDir)
  const { accountNames, engine, ruleCount, uploads, userNames } = yield* openIdleStore(base)
  const hasTls = "listeners.tls.certificate" in ofFlags || base.settings.listeners.some(({ type }) => type === "tls")
  const { hosts, password, user } = yield* getAnswers({ ...flags, noTls: flags.noTls || hasTls || acme !== undefined })
  if (userNames.includes(user)) {
    return yield* exitWith(ExitCode.Refused, [`emqttd: there is a user ${plain(user)} already. Choose another name.`])
  }

  const account = yield* firstAccount(flags, accountNames, flags.user === undefined && base.settings.http.enabled)
  const given = flags.user === undefined ? yield* askFeatures(steps, base, ofFlags) : ofFlags

  const tls = hosts.length === 0 ? undefined : yield* prepareTls(base, uploads, hosts, flags.keyType ?? "ecdsa")
  const { originOf, settings, stored } = yield* tryValues(base, { ...acme, ...given, ...tls?.set })
  const users = { total: userNames.length + 1, names: [user, ...userNames] }
  const forUsers = planForUsers(settings, users, originOf(["access", "anonymous"]) !== undefined)
  const forRules = planForAccessRules(settings, { total: ruleCount, stored })
  const isFree = (key: string): boolean => fixedAt(base, key) === undefined
  const wanted: Values = { ...acme, ...given, ...tls?.set, ...forUsers.set, ...forRules.set }

  const firstUser = storedUser(yield* makeUser(user, password, false, settings.auth_scram))
  yield* storeSettings(engine, base, {
    author: "emqttd init",
    set: Record.filter(wanted, (_, key) => isFree(key)),
    records: [
      { kind: userKind.name, key: user, value: firstUser },
      ...account === undefined ? [] : [{ kind: accountKind.name, key: account.name, value: storedAccount(account) }],
      ...tls?.uploads.map(uploadRecord) ?? [],
      ...(yield* readStepNames(engine)) === undefined ? [upgradeRecord([])] : []
    ]
  })

  const plans = ruleCount > 0 ? [forUsers, forRules] : [forUsers]
  const consequences = plans.filter(({ set }) => Object.keys(set).every(isFree)).flatMap((plan) => plan.consequences)
  const blocked = Object.entries(wanted).flatMap(([key, value]) => {
    const origin = fixedAt(base, key)
    return origin === undefined ? [] : [{ key, origin, value: tomlValue(shownValue(catalog, key, value)) }]
  })
  return reportOf({
    file,
    isNewFile: isNew,
    settings,
    user,
    generated: typeof password === "string" ? undefined : password.password,
    account: account?.name,
    certificate: tls,
    isAcme: acme !== undefined,
    rowsOfFeatures: steps.map(({ row }) => row(settings)),
    consequences,
    blocked,
    startFlags
  })
})

export const init = (flags: InitFlags, shared: SharedFlags, steps: ReadonlyArray<InitStep>) =>
  Effect.scoped(setUp(flags, shared, steps)).pipe(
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

interface InitFlags extends AccountFlags, AcmeFlags {
  readonly user: string | undefined
  readonly generate: boolean
  readonly hosts: string | undefined
  readonly noTls: boolean
}

const hostsOfFlag = (list: string) =>
  Effect.catch(Effect.fromResult(hostsIn(list)), (error) => badUsage(`--hosts: ${error}`))

/** Runs before anything is written. */
const checkFlags = Effect.fnUntraced(function* (flags: InitFlags) {
  const { acceptTerms, acme, hosts, keyType, noTls, user } = flags
  if (user === undefined && !hasPerson()) {
    return yield* badUsage("there is no terminal for questions. Run: emqttd init --user NAME < password.txt")
  }
  if (hosts !== undefined && noTls) return yield* badUsage("--hosts and --no-tls do not fit. Remove one of the two.")
  if (keyType !== undefined && noTls) {
    return yield* badUsage("--key-type and --no-tls do not fit. Remove one of the two.")
  }
  if (acme !== undefined && (hosts !== undefined || noTls)) {
    return yield* badUsage(`--acme and ${noTls ? "--no-tls" : "--hosts"} do not fit. Remove one of the two.`)
  }
  if (acme === undefined && acceptTerms) return yield* badUsage("--accept-terms needs --acme DOMAIN")
  if (hosts !== undefined) yield* hostsOfFlag(hosts)
  const error = accountFlagsError(flags)
  if (error !== undefined) return yield* badUsage(error)
})

const askHosts = Effect.gen(function* () {
  printNotice(
    `\nClients check the name or address in the certificate for TLS. This machine has:\n  ${ownHosts().join(", ")}`
  )
  printNotice("For a certificate from Let's Encrypt, press Ctrl-C and run: emqttd init --acme DOMAIN")
  for (;;) {
    const answer = yield* askOrEnd('Press Enter to take these, name others, or type "none" for no TLS: ')
    if (answer === "") return ownHosts()
    if (/^(none|no|n)$/i.test(answer)) return []
    const hosts = hostsIn(answer)
    if (Result.isSuccess(hosts)) return hosts.success
    printNotice(plain(hosts.failure))
  }
})

const firstPassword = Effect.fnUntraced(function* (user: string, flags: InitFlags) {
  if (flags.generate) return generatePassword()
  const isOffered = flags.user === undefined
  if (isOffered) printNotice("Leave the password empty to get a generated one.")
  const password = yield* Effect.catch(askPassword(plain(user), isOffered), ({ message }) => badUsage(message))
  return isOffered && password === "" ? generatePassword() : password
})

/** Takes the answers from flags or from questions in a terminal. `hosts` is empty if no certificate is wanted. */
const getAnswers = Effect.fnUntraced(function* (flags: InitFlags) {
  const user = flags.user ?? ((yield* askOrEnd("Name of the first user [mqtt]: ")) || "mqtt")
  const password = yield* firstPassword(user, flags)
  const error = newNameError(user) ?? userError(user, typeof password === "string" ? password : password.password)
  if (error !== undefined) return yield* badUsage(`the user is not valid: ${error}`)
  if (flags.noTls) return { user, password, hosts: [] }
  if (flags.hosts !== undefined) return { user, password, hosts: yield* hostsOfFlag(flags.hosts) }
  return { user, password, hosts: flags.user === undefined ? yield* askHosts : ownHosts() }
})

/** Returns `given` with the answers. */
const askFeatures = Effect.fnUntraced(function* (steps: ReadonlyArray<InitStep>, base: LoadedSettings, given: Values) {
  let all = given
  const settingsWith = (values: Values) => Result.map(withValues(base, { ...all, ...values }), (one) => one.settings)
  const askSecret = (label: string) => Effect.catch(askOnce(label), ({ message }) => badUsage(message))
  for (const { ask } of steps) {
    const { settings } = Result.getOrElse(withValues(base, all), () => base)
    all = { ...all, ...yield* ask({ ask: askOrEnd, askSecret, settingsWith }, settings) }
  }
  return all
})

interface Outcome {
  readonly file: string
  readonly isNewFile: boolean
  readonly settings: Settings
  readonly user: string
  /** The password of the user, if it was generated. */
  readonly generated: string | undefined
  readonly account: string | undefined
  readonly certificate: Effect.Success<ReturnType<typeof prepareTls>> | undefined
  readonly isAcme: boolean
  readonly rowsOfFeatures: ReadonlyArray<ReadonlyArray<string>>
  readonly consequences: ReadonlyArray<string>
  /** The keys that could not be stored, because their location `origin` sets them. `value` is in TOML. */
  readonly blocked: ReadonlyArray<{ readonly key: string; readonly origin: string; readonly value: string }>
  /** The flags that the start needs, such as "--data". */
  readonly startFlags: ReadonlyArray<string>
}

const certificateRows = ({ certificate }: Outcome): ReadonlyArray<ReadonlyArray<string>> =>
  certificate === undefined ? [["certificate", "none was made"]] : [
    ["certificate", `for ${certificate.hosts.join(", ")}; valid until ${timeText(certificate.expiresAt).slice(0, 10)}`],
    ["CA", `${certificate.caFile} (give this file to the clients)`]
  ]

/** Says what the command has made, who gets in, and what is left to do. */
const reportOf = (outcome: Outcome): string => {
  const { blocked, consequences, file, isNewFile, settings: { listeners, node }, user } = outcome
  // The service names its config file itself.
  const startFlags = outcome.startFlags.filter((flag) => flag !== "--config" || installationOf(file) !== "systemd")
  const ports = listeners.filter(({ enabled }) => enabled).map(({ name, port }) => `${name} on ${port}`)
  const lines = [
    "",
    ...aligned([
      ["settings", isNewFile ? file : `${file} (it existed, and stays as it is)`],
      ["data", path.resolve(node.dataDir)],
      ["user", user],
      ...outcome.generated === undefined ? [] : [["password", `${outcome.generated} (copy it now: it is shown once)`]],
      ...outcome.account === undefined ? [] : [["account", `${outcome.account} (logs in to the dashboard)`]],
      ...outcome.isAcme ? [acmeRow(outcome.settings)] : certificateRows(outcome),
      ["listeners", ports.join(", ")],
      ...outcome.rowsOfFeatures
    ]),
    "",
    ...hostWarnings(outcome.certificate?.hosts ?? []).map((warning) => `Warning: ${warning}`),
    ...consequences,
    ...blocked.map(({ key, origin, value }) => `To do: ${origin} sets ${key}. Give it the value ${value} there.`),
    ...outcome.isAcme ? acmeSteps(outcome.settings) : [],
    "",
    hints[installationOf(file, node.dataDir)].start,
    ...startFlags.length === 0 ? [] : [`Give it the same ${startFlags.join(" and ")} as this command.`]
  ]
  return lines.map(plain).join("\n")
}
