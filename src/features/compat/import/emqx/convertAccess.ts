// Converts who may connect to the original emqttd, EMQ or EMQX, and which access rules apply. Plain code without I/O.
// Where the zones of the listeners differ, the strictest one counts for all.
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { off, on } from "../KeyTable.ts"
import type { HttpAuth } from "./convertHttpAuth.ts"
import type { ConvertedListener } from "./convertListeners.ts"
import type { Installation } from "./Installation.ts"
import { duration, inZone, items, type Line, type Lines, named, number } from "./keys.ts"

/** Returns the line that counts for each listener. */
type InForce = (name: string) => ReadonlyArray<Line | undefined>

interface Context {
  readonly listeners: ReadonlyArray<ConvertedListener>
  readonly home: Installation
  readonly http: HttpAuth
}

export const convertAccess = (to: Conversion, lines: Lines, { home, http, listeners }: Context): void => {
  const zones = listeners.length === 0 ? ["external"] : listeners.map(({ zone }) => zone)
  const inForce: InForce = (name) => zones.map((zone) => inZone(lines, zone, name))
  if (home.release === 1) convertAuthenticators(to, lines, home)
  else if (http.logins === undefined) convertAnonymous(to, inForce, home)
  else askOnlyService(to, http.logins, inForce)
  for (const line of listeners.flatMap((listener) => named(listener.lines, "enable_authn"))) {
    if (!on.test(line.value) && !off.test(line.value)) to.close("authentication", line, "write authentication.links")
  }
  convertAccessRules(to, lines, inForce, home)
  if (http.topics !== undefined) {
    // The plugin comes before the file.
    to.set("authorization.sources", [{ type: "http" }, ...[to.get("authorization.sources")].flat()])
  }
  convertFlapping(to, lines, inForce)
}

const convertAuthenticators = (to: Conversion, lines: Lines, { find }: Installation): void => {
  const links: Array<string> = []
  for (const line of named(lines, "auth.anonymous", "auth.clientid.file")) {
    const isFile = line.name === "auth.clientid.file"
    if (isFile) to.set("auth_client_id_file.path", find(line.value) ?? line.value, line)
    else if (links.length > 0) {
      to.note(line, "emqttd refuses clients with a user name that no other authenticator knows")
    }
    links.push(isFile ? "client_id_file" : "anonymous")
  }
  if (links.length === 0) return to.close("authentication", to.absent("auth.anonymous"), "write authentication.links")
  to.set("authentication.links", links)
  to.set("access.anonymous", links.includes("anonymous") ? "anywhere" : "nowhere")
}

/** EMQX 5 admits everybody until it has an authenticator. EMQX 4 needs `allow_anonymous`. */
const convertAnonymous = (to: Conversion, inForce: InForce, { release }: Installation): void => {
  to.set("access.anonymous", "anywhere")
  for (const line of inForce("allow_anonymous")) {
    if (line === undefined ? release >= 5 : on.test(line.value)) continue
    to.close(
      "authentication",
      line ?? to.absent("allow_anonymous"),
      "users are not converted; write authentication.links"
    )
  }
}

/** EMQX asks the service about anonymous clients too. The authenticator "anonymous" would let them in unasked. */
const askOnlyService = (to: Conversion, url: ForeignLine, inForce: InForce): void => {
  to.set("authentication.links", ["http"], url)
  to.set("access.anonymous", "nowhere")
  to.note(url, "if the request has the user name or the password, clients without both are refused unasked")
  for (const line of inForce("allow_anonymous")) {
    if (line !== undefined && on.test(line.value)) to.note(line, `clients that the service ignores are refused`)
  }
}

/** These have the effect of the acl.conf that comes with EMQX. */
const shippedRules = [
  `{allow, {user, "dashboard"}, subscribe, ["$SYS/#"]}.`,
  `{allow, {ipaddr, "127.0.0.1"}, pubsub, ["$SYS/#", "#"]}.`,
  `{deny, all, subscribe, ["$SYS/#", {eq, "#"}]}.`,
  "{allow, all}."
]

const convertAccessRules = (to: Conversion, lines: Lines, inForce: InForce, home: Installation): void => {
  const { find, isImage, isInstalled, isReleaseKnown, release } = home
  const given = lines.filter(({ name }) => /^authorization\.sources\b/.test(name))
  const usual = { ...to.absent("authorization.sources"), value: "etc/acl.conf" }
  const files = release < 5
    ? named(lines, "acl_file", "acl.internal.file")
    : given.length > 0
    ? filesOf(to, given)
    : [usual]
  const shipped = files.find((file) =>
    (file === usual || isImage) && /(?:^|\/)etc\/acl\.conf$/.test(file.value) && !find(file.value)
  )

  const decisions = ["authorization.no_match", "acl_nomatch", "acl.internal.nomatch"].flatMap(inForce).filter((line) =>
    line !== undefined
  )
  const denial = decisions.find(({ value }) => value.toLowerCase() !== "allow")
  const hasOwnFile = files.some((file) => file !== shipped)
  const deniesByDefault = release >= 5
    ? inForce("authorization.no_match").includes(undefined) &&
      (release > 5 ? shipped === undefined : hasOwnFile && !isReleaseKnown)
    : release > 2 && inForce("acl_nomatch").includes(undefined) &&
      (hasOwnFile || inForce("enable_acl").some((line) => line && !off.test(line.value)))
  const denies = denial !== undefined || deniesByDefault
  to.set("authorization.no_match", denial?.value.toLowerCase() ?? (denies ? "deny" : "allow"), denial)
  if (denial === undefined && denies) {
    to.note(to.absent("no_match"), `authorization.no_match is "deny", as in EMQX 4 and 6; EMQX 5 has "allow"`)
  }

  const sources = files.map((file) =>
    file === shipped
      ? { type: "inline", rules: shippedRules }
      : { type: "acl_config", path: find(file.value) ?? file.value }
  )
  to.set("authorization.sources", sources, files[0])
  if (shipped === undefined) return
  // The shipped rules end with {allow, all}, which would undo a denial. An installation may have changed them.
  if (denies || isInstalled) {
    to.close("authorization", denial ?? shipped, "acl.conf is not found; copy it beside emqx.conf")
  } else to.note(shipped, "acl.conf is not found, so the import writes the default access rules of EMQX")
}

/** Without the access rules of a database or service, the other sources would decide differently. */
const filesOf = (to: Conversion, lines: Lines): Lines =>
  [...Map.groupBy(lines.filter(({ value }) => value !== "[]"), ({ name }) => name.split(".")[2]).values()].flatMap(
    (source) => {
      const field = (key: string) => source.find(({ name }) => name.split(".").slice(3).join(".") === key)
      const [type, path, enable] = [field("type"), field("path"), field("enable")]
      if (off.test(enable?.value ?? "")) return []
      const other = type?.value !== "file" || path === undefined
        ? type ?? source[0]
        : source.find((line) => line !== type && line !== path && !(line === enable && on.test(line.value)))
      if (other !== undefined) {
        to.close("authorization", other, "only a file with a path is converted; write authorization.sources")
      }
      return path ?? []
    }
  )

const convertFlapping = (to: Conversion, lines: Lines, inForce: InForce): void => {
  const enabled = ["flapping_detect.enable", "enable_flapping_detect"].flatMap(inForce).find((line) =>
    line && !off.test(line.value)
  )
  if (enabled === undefined) return
  const line = inZone(lines, enabled.zone, "flapping_detect.max_count", "flapping_detect_policy")
  const [count = "", window, ban] = items(line?.value ?? (enabled.name === "flapping_detect.enable" ? "15" : "30"))
  to.setNearest("bans.flapping_disconnects", number(count), line ?? enabled)
  if (window !== undefined) to.setNearest("bans.flapping_window", duration(window), line ?? enabled)
  if (ban !== undefined) to.setNearest("bans.flapping_ban", duration(ban), line ?? enabled)
}
