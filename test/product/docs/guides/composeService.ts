// Prints the service emqttd of the Compose files in this folder as variables for docker.sh.
import { Yaml } from "effect/encoding"
import * as fs from "node:fs"
import * as path from "node:path"
import { parseEnv } from "node:util"

interface Service {
  readonly entrypoint?: ReadonlyArray<string>
  readonly environment?: Readonly<Record<string, string>>
  readonly healthcheck?: { readonly test: ReadonlyArray<string> }
  readonly secrets?: ReadonlyArray<string>
  readonly volumes?: ReadonlyArray<string>
}

interface ComposeFile {
  readonly services: Readonly<Record<string, Service>>
  readonly secrets?: Readonly<Record<string, { readonly file: string }>>
}

const variables = fs.existsSync(".env") ? parseEnv(fs.readFileSync(".env", "utf8")) : {}

/** Knows `$$`, `${NAME:-default}` and `${NAME:?error}`. Any other `$` is an error. */
const interpolated = (text: string): string =>
  text.replaceAll(/\$\$|\$\{(\w+):([-?])([^$}]*)\}|\$/g, (all, name = "", kind, rest) => {
    if (all === "$$") return "$"
    if (all === "$") throw new Error(`an unescaped $ in: ${text}`)
    if (variables[name] || kind === "-") return variables[name] || rest
    console.error(`required variable ${name} is missing a value: ${rest}`)
    return process.exit(1)
  })

const read = (file: string): ComposeFile =>
  JSON.parse(
    JSON.stringify(Yaml.parse(fs.readFileSync(file, "utf8"))),
    (_, value) => typeof value === "string" ? interpolated(value) : value
  )

const declare = (name: string, words: ReadonlyArray<string> = []) =>
  console.log(`${name}=(${words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ")})`)

const files = ["compose.yaml", "compose.override.yaml"].filter((file) => fs.existsSync(file)).map(read)
const serviceOf = (name: string): Service => Object.assign({}, ...files.map(({ services }) => services[name]))
const environmentOf = ({ environment = {} }: Service) => Object.entries(environment).map((pair) => pair.join("="))
const secrets: NonNullable<ComposeFile["secrets"]> = Object.assign({}, ...files.map((file) => file.secrets))
const service = serviceOf("emqttd")

declare("entrypoint", service.entrypoint)
declare("environment", environmentOf(service))
declare("health", service.healthcheck?.test.slice(1))
declare("volumes", service.volumes)
declare("secrets", service.secrets?.map((name) => `${name}:${path.resolve(secrets[name]?.file ?? "")}`))
declare("zigbee2mqtt", environmentOf(serviceOf("zigbee2mqtt")))
