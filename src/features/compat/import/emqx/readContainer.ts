// Reads how an env file or a Compose file configures a container of EMQX, and converts that for this machine: with the
// published ports, and with the paths of the mounted files. Settings that the import cannot see, as in a named volume,
// close what they may protect.
import { Effect, Result } from "effect"
import { homedir } from "node:os"
import { basename, dirname, join, posix, resolve } from "node:path"
import { processEnvironment } from "../../../../config/environment.ts"
import { emqxReleaseOf } from "../../../../config/otherBrokers.ts"
import { parseYaml } from "../../../../config/parseYaml.ts"
import { readTextFile, TextFileUnreadable } from "../../../../config/readTextFile.ts"
import { isTree, valueAt } from "../../../../config/SettingsSource.ts"
import type { Conversion } from "../Conversion.ts"
import { ComposeVariables } from "./ComposeVariables.ts"
import { type Binding, type Installation, installationAround, mayExist } from "./Installation.ts"
import { readEmqx } from "./readEmqx.ts"
import { parseEnvFile, releaseOfVariables, unknownValue, type Variable } from "./variables.ts"

export const readEnvFile = (file: string, text: string, to: Conversion) =>
  readContainer(parseEnvFile(basename(file), text), installationAround(file, 5), to)

const readContainer = Effect.fnUntraced(
  function* (variables: ReadonlyArray<Variable>, home: Installation, to: Conversion) {
    const file = home.find("etc/emqx.conf")
    const ofFile = file === undefined ? undefined : emqxReleaseOf(yield* readTextFile(file))
    const release = home.isReleaseKnown ? home.release : ofFile ?? releaseOfVariables(variables) ?? home.release
    if (file === undefined) {
      to.note(to.absent("emqx.conf"), `the import assumes the one in the image of EMQX ${release}`)
    }
    return yield* readEmqx({ file, variables, home: { ...home, release, isImage: true } }, to)
  }
)

const emqxImage = /(?:^|\/)emqx(?:-enterprise|-ee|-edge)?(?::[ve]?(\d+)?|@|$)/
const root = "/opt/emqx"
const withSettings = /^\/opt\/emqx(?:\/etc(?:\/plugins)?|\/data|\/data\/(?:configs|loaded_\w+)|\/.*\.(?:conf|hocon))?$/

const listOf = (value: unknown): ReadonlyArray<unknown> => [value ?? []].flat()

export const readCompose = Effect.fnUntraced(function* (file: string, text: string, to: Conversion) {
  const [name, folder] = [basename(file), resolve(dirname(file))]
  const unreadable = (message: string) => new TextFileUnreadable({ message, why: "unreadable" })
  const parsed = parseYaml(text)
  if (Result.isFailure(parsed)) {
    return yield* unreadable(`${name}:${parsed.failure.line ?? 1}: ${parsed.failure.message}`)
  }
  const dotEnv = mayExist(join(folder, ".env")) ? parseEnvFile(".env", yield* readTextFile(join(folder, ".env"))) : []
  // Compose usually runs in the folder of its file, and the import may run anywhere.
  const known = new ComposeVariables({ ...processEnvironment(), PWD: folder }, dotEnv)
  const textAt = (value: unknown, ...path: ReadonlyArray<string>) => known.fillIn(String(valueAt(value, path) ?? ""))

  const all = Object.entries(valueAt(parsed.success.value, ["services"]) ?? {})
  const byImage = all.filter(([, one]) => emqxImage.test(textAt(one, "image")))
  const [first, ...others] = byImage.length > 0
    ? byImage
    : all.filter(([, one]) => /"EMQX_[A-Z_]+__/.test(JSON.stringify(one)))
  if (first === undefined) {
    return yield* unreadable(`${name}: no service has an image or variables of EMQX. Import the broker's own file`)
  }
  const [label, service] = first
  const field = (key: string) => valueAt(service, [key])
  const { positions } = parsed.success
  const numberOf = (key: string) => positions.get(`services.${label}.${key}`) ?? positions.get(`services.${label}`) ?? 1
  const lineOf = (key: string, shown = key) => ({ location: `${name}:${numberOf(key)}`, text: shown })
  for (const [other] of others) {
    to.note({ location: name, text: `services.${other}` }, `only ${label} is converted; see docs/concepts/clusters.md`)
  }

  const flatten = "it may change any setting; import the output of docker compose config"
  const override = file.replace(/(\.\w+)?$/, ".override$1")
  if (mayExist(override)) to.close("listeners", { location: name, text: basename(override) }, flatten)
  if (field("extends") !== undefined) to.close("listeners", lineOf("extends"), flatten)
  const hides = (key: string, shown: string, why: string) => {
    for (const gate of ["authentication", "authorization"] as const) to.close(gate, lineOf(key, shown), why)
  }
  for (
    const key of ["build", "entrypoint", "command", "configs", "volumes_from", ...byImage.length > 0 ? [] : ["image"]]
  ) {
    if (!/^(?:\S*emqx foreground)?$/.test(listOf(field(key)).map((one) => isTree(one) ? key : one).join(" "))) {
      hides(key, key, `it may bring other settings; mount a copy of the container's ${root}/etc instead`)
    }
  }

  const onHost = (path: string) => resolve(folder, path.replace(/^~(?=$|[/\\])/, () => homedir()))
  const variables: Array<Variable> = []
  for (const entry of listOf(field("env_file"))) {
    const path = isTree(entry) ? textAt(entry, "path") : textAt(entry)
    const read = yield* Effect.result(readTextFile(onHost(path)))
    if (Result.isSuccess(read)) {
      const assignments = parseEnvFile(path, read.success)
      variables.push(...textAt(entry, "format") === "raw" ? assignments : known.fillInFile(assignments))
    } else if (read.failure.why !== "missing" || textAt(entry, "required") !== "false") {
      to.close("listeners", lineOf("env_file"), `${read.failure.message}; put it there`)
    }
  }
  for (const [key, entry] of Object.entries(field("environment") ?? {})) {
    const written = Array.isArray(field("environment"))
      ? entry
      : entry === null
      ? key
      : `${key}=${typeof entry === "object" ? JSON.stringify(entry) : entry}`
    const [, variable = "EMQX_", value] = typeof written === "string"
      ? /^\s*([^=\s]+)\s*(?:=(.*))?$/s.exec(written) ?? []
      : []
    variables.push({
      file: name,
      line: numberOf(`environment.${key}`),
      name: variable,
      value: textAt(value ?? unknownValue(variable))
    })
  }

  const mounts = listOf(field("volumes")).map((entry, index) => {
    const [source = "", target = ""] = isTree(entry)
      ? [textAt(entry, "source"), textAt(entry, "target")]
      : textAt(entry).split(/(?<!^\w):/)
    const path = /^[./~]|^\w:/.test(source) || textAt(entry, "type") === "bind"
      ? [onHost(source)].find(mayExist)
      : undefined
    const inside = posix.resolve("/", target)
    // A variable without a value may stand for any place.
    if ((path === undefined && withSettings.test(inside)) || (target || source).includes("${")) {
      hides(
        `volumes.${index}`,
        `${source}:${target}`,
        "the import cannot read the settings in it; mount a copy from docker compose cp"
      )
    }
    return { path, inside }
  }).toSorted((a, b) => b.inside.length - a.inside.length)
  const find = (path: string) => {
    const whole = posix.resolve(root, path)
    const mount = mounts.find(({ inside }) => `${whole}/`.startsWith(`${inside}/`))
    return mount?.path === undefined ? undefined : [join(mount.path, whole.slice(mount.inside.length))].find(mayExist)
  }

  const ports = listOf(field("ports")).map((entry) =>
    isTree(entry)
      ? `${["host_ip", "published", "target"].map((key) => textAt(entry, key)).join(":")}/${
        textAt(entry, "protocol") || "tcp"
      }`
      : textAt(entry)
  )
  const published = textAt(service, "network_mode") === "host" ? undefined : new Map(ports.flatMap(publishedPorts))
  const major = emqxImage.exec(textAt(service, "image"))?.[1]
  const home = { release: Number(major ?? 5), isReleaseKnown: major !== undefined, etc: `${root}/etc`, find, published }
  for (const [variable, why] of known.doubts) to.note({ location: name, text: `$${variable}` }, why)
  return yield* readContainer(variables, home, to)
})

/** Reads "127.0.0.1:1884:1883" and "8083-8084:8083-8084". A port without a fixed outer one counts as unpublished. */
const publishedPorts = (text: string): ReadonlyArray<readonly [number, Binding]> => {
  const [, address = "", outer, first, last = first] =
    /^(?:\[?([\da-f.:]*)\]?:)?(\d+)(?:-\d+)?:(\d{1,5})(?:-(\d{1,5}))?(?:\/tcp)?$/i.exec(text) ?? []
  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, step) => [Number(first) + step, { address, port: Number(outer) + step }]
  )
}
