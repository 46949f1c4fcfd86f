// Converts the listeners of the original emqttd, EMQ and EMQX. Plain code without I/O. A listener with an unknown key
// or value is closed.
import { isLoopback } from "../../../../base/platform/addresses.ts"
import { isTlsType, type ListenerType, usualPorts } from "../../../../config/listenerTypes.ts"
import { TopicTemplate } from "../../../../config/TopicTemplate.ts"
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { type FlatSetting, flatSetting } from "../flatSettings.ts"
import { off, on, protecting } from "../KeyTable.ts"
import type { Installation } from "./Installation.ts"
import {
  inZone,
  items,
  type Line,
  type Lines,
  listenerGroups,
  listenerKeys,
  named,
  none,
  rate,
  reportUnsupported
} from "./keys.ts"

const types = new Map<string, ListenerType>([
  ["tcp", "tcp"],
  ["ssl", "tls"],
  ["ws", "ws"],
  ["wss", "wss"],
  ["mqtt", "tcp"],
  ["mqtts", "tls"],
  ["http", "ws"],
  ["https", "wss"]
])

/** EMQ 2.0 has one listener of each type, without a name. */
export const listenerKey = /^(?:mqtt\.listener\.(\w+)|(?:emqttd\.)?listeners?\.(\w+\.[^.]+))(?:\.(.+))?$/

export interface ConvertedListener {
  readonly name: string
  readonly zone: string
  readonly lines: Lines
}

/** Returns the listeners that are enabled in the source. `general` has the lines of the broker and its zones. */
export const convertListeners = (
  to: Conversion,
  given: ReadonlyArray<FlatSetting>,
  general: Lines,
  home: Installation
): ReadonlyArray<ConvertedListener> => {
  const all = [...joinLists(given), ...home.release >= 5 ? defaultListeners(to, given) : []].map((line) => {
    const [, nameless, label = nameless ?? "", option = "bind"] = listenerKey.exec(line.key) ?? []
    return { ...line, label, name: option.replace(listenerGroups, "") }
  })
  const enabled = [...Map.groupBy(all, ({ label }) => label)].flatMap(([label, lines]) => {
    const [kind = ""] = label.split(".")
    const [type, head] = [types.get(kind), { location: lines[0]?.location ?? "", text: `listener ${label}` }]
    if (type !== undefined) return new Listener(to, home, { type, head, lines, general }).convert() ?? []
    if (kind === "quic" || kind === "api") to.note(head, "emqttd has no listener of this type")
    else to.close("listeners", head, "expected the type tcp, ssl, ws or wss")
    return []
  })
  if (all.length === 0) to.close("listeners.tcp", to.absent("listener"), "the source opens no port")
  to.closeDefaultListener()
  return enabled
}

/** EMQX 5 has lists where EMQX 4 has a text with commas. */
const joinLists = (lines: ReadonlyArray<FlatSetting>): ReadonlyArray<FlatSetting> =>
  [...Map.groupBy(lines, (line) => /^(listeners\.\w+\.[^.]+\..+)\.\d+$/.exec(line.key)?.[1] ?? line)].map((
    [key, parts]
  ) =>
    typeof key === "string" ? flatSetting(parts[0]?.location ?? "", key, parts.map(({ value }) => value).join()) : key
  )

/** EMQX 5 has a listener "default" of each type. Here it gives way to a listener that names its port. */
const defaultListeners = (to: Conversion, given: ReadonlyArray<FlatSetting>): ReadonlyArray<FlatSetting> =>
  [...types].slice(0, 4).flatMap(([kind, type]) => {
    const [key, value] = [`listeners.${kind}.default`, String(usualPorts[type])]
    const isReplaced = given.some((line) =>
      `${line.key}.`.startsWith(`${key}.`) || (line.key.endsWith(".bind") && line.value.split(":").at(-1) === value)
    )
    return isReplaced ? [] : [{ ...to.absent(key), key, value }]
  })

const unknownKey = protecting(["listeners"], "*", "unknown key; correct it or remove it")

interface Given {
  readonly type: ListenerType
  readonly head: ForeignLine
  readonly lines: Lines
  readonly general: Lines
}

class Listener {
  readonly #to: Conversion
  readonly #home: Installation
  readonly #given: Given
  readonly #name: string
  readonly #path: `listeners.${string}`
  readonly #zone: string

  constructor(to: Conversion, home: Installation, given: Given) {
    this.#to = to
    this.#home = home
    this.#given = given
    this.#name = to.listenerName(given.type)
    this.#path = `listeners.${this.#name}`
    this.#zone = named(given.lines, "zone").at(-1)?.value ?? "default"
    to.source(this.#path, given.head)
  }

  convert(): ConvertedListener | undefined {
    const { lines, type } = this.#given
    if (this.#line("bind")?.value === "marked_for_deletion") return void this.#set("enabled", false)
    this.#address()
    for (const line of lines) {
      const row = listenerKeys.find(line.name) ?? unknownKey
      if (row.read === undefined) reportUnsupported(this.#to, line, row, this.#path)
      else this.#to.setNearest(`${this.#path}.${row.text}`, row.read(line.value), line)
    }
    for (const line of named(lines, "messages_rate", "bytes_rate")) {
      this.#set("zone", this.#name)
      this.#to.setNearest(`zones.${this.#name}.limits.${line.name.replace("s_", "_")}`, rate(line.value), line)
    }
    this.#networks()
    this.#mountPoint()
    this.#origins()
    this.#certificateName(isTlsType(type) && this.#tls())
    if (!this.#isOn("enable", true) || !this.#isOn("enabled", true)) return void this.#set("enabled", false)
    return { name: this.#name, zone: this.#zone, lines }
  }

  #address(): void {
    const { head, type } = this.#given
    const line = this.#line("bind")
    if (line === undefined && this.#home.release < 5) return this.#close(head, "it has no address; give it one")
    const [, host = "", port] = /^(?:(.*):)?(\d+)$/.exec(line?.value ?? String(usualPorts[type])) ?? []
    if (port === undefined) return this.#close(line ?? head, "expected PORT or ADDRESS:PORT")
    let binding = { address: host.replace(/^\[|\]$/g, ""), port: Number(port) }
    if (this.#home.published !== undefined && !isLoopback(binding.address)) {
      const outer = this.#home.published.get(binding.port)
      if (outer === undefined) {
        this.#to.note(head, `the container does not publish port ${port}, so ${this.#path}.address is 127.0.0.1`)
      }
      binding = outer ?? { ...binding, address: "127.0.0.1" }
    }
    if (binding.address !== "") this.#set("address", binding.address, line)
    this.#set("port", binding.port, line)
  }

  /** There the first matching entry decides. Here a denial wins, which admits no further client. */
  #networks(): void {
    const lines = this.#given.lines.filter(({ name }) => /^access(?:$|_rules$|\.)/.test(name))
    const numberOf = ({ name }: Line) => Number(/\d+$/.exec(name) ?? 0)
    const [allow, deny]: [Array<string>, Array<string>] = [[], []]
    let ofOthers: string | undefined
    for (const line of lines.toSorted((a, b) => numberOf(a) - numberOf(b))) {
      // The original has the effect in the key.
      for (const entry of items(`${/allow$|deny$/.exec(line.name) ?? ""} ${line.value}`)) {
        const [, effect, network = ""] = /^(allow|deny)\s+(\S+)$/.exec(entry) ?? []
        if (effect === undefined) this.#close(line, "expected allow or deny, and a network or all")
        else if (network === "all") ofOthers ??= effect
        else if (effect === "deny") deny.push(network)
        else if (ofOthers === undefined) allow.push(network)
      }
    }
    if (ofOthers !== "allow" && allow.length > 0) this.#set("allow", allow, lines[0])
    else if (ofOthers === "deny") this.#set("enabled", false)
    if (deny.length > 0) this.#set("deny", deny, lines[0])
    if (deny.length > 0 && allow.length > 0) {
      this.#to.noteAbout(`${this.#path}.deny`, "a denied network now wins over an allowed one")
    }
  }

  #mountPoint(): void {
    const line = this.#ownOrOfZone("mountpoint")
    if (line === undefined) return
    const template = new TopicTemplate(line.value, "anywhere")
    const isKnown = template.error() === undefined
    if (!isKnown) this.#close(line, "a mount point can have only ${username} and ${clientid}")
    else this.#set("mountpoint", template.short, line)
  }

  #origins(): void {
    if (!this.#isOn("check_origin_enable", false)) return
    const line = this.#line("check_origins")
    const origins = items(line?.value ?? "")
    this.#set("ws_allowed_origins", origins, line)
    if (origins.length === 0) this.#close(this.#given.head, "check_origin_enable needs check_origins")
    if (!this.#isOn("allow_origin_absence", true)) {
      this.#close(this.#given.head, "emqttd admits clients without an origin; see allow_origin_absence")
    }
  }

  /** Returns true if the listener verifies the certificates of clients. */
  #tls(): boolean {
    const [verify, depth, ciphers] = ["verify", "depth", "ciphers"].map((name) => this.#line(name))
    if (verify !== undefined && !/^verify_(?:peer|none)$/.test(verify.value)) {
      this.#close(verify, "expected verify_peer or verify_none")
    }
    const isRequired = this.#isOn("fail_if_no_peer_cert", false)
    const isVerified = verify?.value === "verify_peer"
    if (isVerified) this.#set("client_certificate", isRequired ? "required" : "optional", verify)
    if (isVerified && depth !== undefined && !(Number(depth.value) >= 10)) {
      this.#close(depth, "emqttd cannot limit the length of a chain")
    }
    for (const [file, key] of [["cert", "certificate"], ["key", "key"], ["cacert", "ca"]] as const) {
      const line = this.#line(`${file}file`)
      const path = line?.value ?? (this.#home.release >= 5 ? `etc/certs/${file}.pem` : undefined)
      if (path === undefined) continue
      const found = this.#home.find(path)
      // EMQX also takes the intermediates of its own certificate from cacertfile.
      if (key !== "ca" || isVerified || (line && found)) this.#set(key, found ?? path, line)
    }
    // The runtime chooses the ciphers of TLS 1.3.
    const all = items(ciphers?.value ?? "")
    const older = all.filter((cipher) => !/^TLS_(?:AES|CHACHA)/.test(cipher))
    if (older.length > 0) this.#set("ciphers", older.join(":"), ciphers)
    else if (all.length > 0) this.#set("tls_versions", ["1.3"], ciphers)
    return isVerified
  }

  #certificateName(isVerified: boolean): void {
    const [line, second] = ["peer_cert_as_username", "peer_cert_as_clientid"].flatMap((name) =>
      this.#ownOrOfZone(name) ?? []
    )
      .filter(({ value }) => !none.test(value))
    if (line === undefined) return
    if (this.#isOn("proxy_protocol", false) && !isVerified) {
      this.#close(line, "emqttd takes no certificate from a PROXY header")
    }
    if (!isVerified) return
    if (second !== undefined) this.#close(second, "a certificate gives the user name or the client id; choose one")
    this.#set("certificate_as", `${line.name.endsWith("username") ? "user_name" : "client_id"}_${line.value}`, line)
  }

  #line(name: string): Line | undefined {
    return named(this.#given.lines, name).at(-1)
  }

  #ownOrOfZone(name: string): Line | undefined {
    return [this.#line(name), inZone(this.#given.general, this.#zone, name)].find((line) => line?.value)
  }

  #isOn(name: string, absent: boolean): boolean {
    const line = this.#line(name)
    if (line === undefined) return absent
    if (!on.test(line.value) && !off.test(line.value)) this.#close(line, "expected true or false")
    return on.test(line.value)
  }

  #set(key: string, value: unknown, line?: ForeignLine): void {
    this.#to.set(`${this.#path}.${key}`, value, line)
  }

  #close(line: ForeignLine, why: string): void {
    this.#to.close(this.#path, line, why)
  }
}
