// Settings that come over the network cannot make the broker run, read or dial what they like. No test here opens a
// connection. test/base/platform/waysOut.long.test.ts does that.
import { afterAll, assert, describe, it } from "@effect/vitest"
import { Record, Result } from "effect"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import * as path from "node:path"
import { catalog, defaultSettings } from "../../src/app/settings/catalog.ts"
import { changeErrors } from "../../src/config/guard/changeErrors.ts"
import { type Fields, isFileOnly, type Section, type Setting } from "../../src/config/table.ts"
import { uniformSettings } from "../../src/config/uniformSettings.ts"
import { confined, confinedSettings, type Values } from "../support/confinedSettings.ts"

const dataDir = fs.mkdtempSync(path.join(tmpdir(), "emqttd-guard-"))
const files = path.join(dataDir, "files")
afterAll(() => fs.rmSync(dataDir, { recursive: true }))

const inData = { "node.data_dir": dataDir }
const bridge = { "bridges.b.addresses": ["mqtts://one.example"], "bridges.b.topics": [{ filter: "#" }] }
const sink = { "sinks.s.type": "http", "sinks.s.url": "https://one.example/in" }

const errorsOf = (stored: Values, fixed: Values = {}): Readonly<Record<string, string>> =>
  Result.match(confined(stored, { ...inData, ...fixed }), {
    onSuccess: () => ({}),
    onFailure: (errors) => Object.fromEntries(errors.map(({ key, message }) => [key, message]))
  })

describe("each setting that can be stored and takes a free text", () => {
  /** The broker opens no file, runs no program and connects to no host because of these. */
  const proxyLogin =
    " login_header login_groups_header login_proxies login_administrators login_viewers login_allowed_tenants"
  const issuerTenants = " claim_tenant allowed_tenants tenant"
  const onlyText: Readonly<Record<string, string>> = {
    http: "path allow deny tls_versions ciphers origins hosts users_of frame_ancestors" + proxyLogin,
    http_listeners: "path allow deny tls_versions ciphers" + proxyLogin,
    listeners: "unix_mode allow deny mountpoint zone tls_versions ciphers path ws_allowed_origins allowed_tenants",
    acme: "domains email profile eab_key_id eab_key",
    message_rules: "sql sink notify template publish_topic publish_qos publish_retain",
    sinks: "password headers username oauth_client_id oauth_client_secret oauth_scope oauth_extensions topic" +
      " record_key record_headers record_timestamp",
    kafka_sources:
      "password username oauth_client_id oauth_client_secret oauth_scope oauth_extensions topic group start" +
      " publish_topic publish_filter publish_payload publish_qos publish_retain",
    channels: "token chat_id from to username password server_name helo_name body headers topic kinds",
    watches: "devices tags topics except online_payload offline_payload online_when offline_when when until time_field",
    payloads: "topics message",
    home_assistant: "discovery_prefix id",
    alerts: "dashboard_url broker_name time_zone",
    streams: "filters",
    receipts: "verified_topics trusted_bridges",
    queue: "latest_only",
    router: "copy_per_subscription",
    bridges: "client_id username password server_name alpn user local_status_topic remote_status_topic",
    "bridges.topics": "filter local_prefix remote_prefix",
    "retain.expiry_by_topic": "filter",
    "rewrite.rules": "filter pattern to",
    "shared.groups": "name dead_letter_topic",
    "auto_subscribe.topics": "filter users zones",
    quotas: "exempt_addresses exempt_keys exempt_listeners",
    tenant_quotas:
      "connections sessions subscriptions queued_bytes retained_messages retained_bytes delayed_messages message_rate byte_rate",
    "quotas.users":
      "name connections sessions subscriptions queued_bytes retained_messages retained_bytes delayed_messages message_rate byte_rate",
    access: "refused_subscriptions",
    auth_jwt: "secret algorithms issuer audience claim_client_id claim_user_name claim_superuser claim_acl" +
      issuerTenants,
    // Discovery has the limits of [outbound], wherever the issuer is set.
    jwt_issuers: "issuer audience claim_client_id claim_user_name claim_superuser claim_acl" + issuerTenants,
    auth_http: "auth_req_params super_req_params acl_req_params headers tenant_field allowed_tenants",
    tenants: "from_plugins allowed_for_plugins allowed_for_library",
    auth_certificate: "listeners common_name_regex",
    auth_postgres: "password auth_query password_hash super_query acl_query tenant_column allowed_tenants",
    auth_mysql: "password auth_query password_hash super_query acl_query tenant_column allowed_tenants",
    auth_redis: "password auth_cmd password_hash super_cmd acl_cmd tenant_cmd allowed_tenants",
    auth_ldap:
      "password dn search_base search_filter bind_dn user_name_attribute super_group tenant_attribute allowed_tenants",
    sso:
      "client_id client_secret administrators viewers claim_roles claim_name scopes audience ctl_client_id api_clients" +
      " tenant_administrators tenant_viewers allowed_tenants",
    connection: "server_reference response_information"
  }

  const isFree = ({ codec: { shape } }: Setting): boolean =>
    ["text", "path", "other"].includes(shape.kind) || (shape.kind === "list" && shape.choices === undefined)

  /** The guard looks for `use` only at the top of a table, so a list of tables may have none. */
  const undecided = (table: string, section: Section, fields: Fields, isTop: boolean): ReadonlyArray<string> =>
    Object.values(fields).filter((one) => !isFileOnly(section, one)).flatMap((one) => {
      if (one.fields !== undefined) return undecided(`${table}.${one.key}`, section, one.fields, false)
      return isFree(one) && !(isTop && one.codec.use !== undefined) ? [`${table}.${one.key}`] : []
    })

  it("says what the broker does with it", () => {
    assert.sameMembers(
      Record.toEntries(catalog.sections).flatMap(([table, section]) => undecided(table, section, section.fields, true)),
      Object.entries(onlyText).flatMap(([table, keys]) => keys.split(" ").map((key) => `${table}.${key}`)),
      `Use filePath, pemFile, addressText or command, or the mark "fileOnly". List any other text in onlyText`
    )
  })
})

describe("only the file can set", () => {
  it.each(Object.entries({
    "bridges.b.password_command": ["/bin/true"],
    "acme.dns_command": ["/bin/true"],
    "plugins.directory": "plugins",
    "plugin_settings.p.in_process": true,
    "plugin_settings.p.anything": 1,
    "auth_jwt.secret_file": "secret",
    "http.keys_file": "keys",
    "outbound.link_local": true,
    "node.workers": 2,
    "admin.socket": "other.sock",
    "store.url": "postgres://one.example/d",
    "cluster.name": "other"
  }))("%s", (key, value) => {
    assert.match(errorsOf({ ...bridge, [key]: value })[key] ?? "", /only the settings file/)
    assert.deepStrictEqual(errorsOf({ "log.level": "debug" }, { ...bridge, [key]: value }), {})
  })

  it.each(["bridges.b.password", "sinks.s.password", "auth_jwt.secret", "auth_ldap.password", "auth_redis.password"])(
    "file:// in %s",
    (key) => assert.hasAllKeys(errorsOf({ ...bridge, ...sink, [key]: "file://secret" }), [key])
  )

  it.each(["listeners.u.address", "http.address", "http_listeners.u.address"])("a socket file in %s", (key) => {
    assert.hasAllKeys(errorsOf({ [key]: "unix:/tmp/socket" }), [key])
  })
})

describe("a stored path", () => {
  it("begins in the folder files", () => {
    const settings = confinedSettings({
      "listeners.tls.certificate": "a.pem",
      "listeners.tls.key": "sub/b.pem",
      "listeners.tls.sni_certificates": ["x.example=c.pem:d.pem"],
      "authorization.sources": [{ type: "toml", path: "rules.toml" }, { type: "default" }],
      "sinks.f.type": "file",
      "sinks.f.path": "out.jsonl"
    }, { ...inData, "listeners.tls.ca": "/etc/own.pem" })
    assert.deepInclude(settings.listeners.find(({ name }) => name === "tls"), {
      certificate: `${files}/a.pem`,
      key: `${files}/sub/b.pem`,
      sniCertificates: [`x.example=${files}/c.pem:${files}/d.pem`],
      ca: "/etc/own.pem",
      crl: ""
    })
    assert.deepStrictEqual(settings.authorization.sources.map((one) => one.path), [`${files}/rules.toml`, ""])
    assert.strictEqual(settings.sinks[0]?.path, "files/out.jsonl")
  })

  it.each(["/etc/hosts", "../emqttd.db", "a/../../b", "..", ".", "a//b", "a/", "C:\\a", "a".repeat(256)])(
    "cannot be %s",
    (given) => {
      const stored = {
        "auth_password_file.path": given,
        "authorization.sources": [{ type: "toml", path: given }],
        "auth_http.ca": given,
        "sinks.s.path": given
      }
      assert.hasAllKeys(errorsOf({ ...sink, ...stored }), Object.keys(stored))
    }
  )

  it("follows links only within the folder", () => {
    fs.mkdirSync(path.join(files, "real"), { recursive: true })
    fs.writeFileSync(path.join(files, "server.pem"), "")
    fs.writeFileSync(path.join(dataDir, "outside"), "")
    const links = {
      inner: "real",
      up: "..",
      file: "../outside",
      nowhere: "../missing",
      circle: "circle",
      key: "server.pem"
    }
    for (const [name, target] of Object.entries(links)) fs.symlinkSync(target, path.join(files, name))
    const isAllowed = (given: string) => !("sinks.s.path" in errorsOf({ ...sink, "sinks.s.path": given }))
    assert.deepStrictEqual(["inner/new", "up/new/file", "file", "nowhere", "circle", "key"].filter(isAllowed), [
      "inner/new"
    ])
  })

  it("cannot name a key as a file whose errors quote it", () => {
    const stored = { "authorization.sources": "acl_config:k-0123456789ab.pem", "auth_client_id_file.path": "k.KEY" }
    assert.hasAllKeys(errorsOf(stored), Object.keys(stored))
  })
})

describe("a stored address", () => {
  it("gives limits to its table, and an address of the file does not", () => {
    const fixed = { "sinks.own.type": "http", "sinks.own.url": "https://two.example", "outbound.deny": ["10.0.0.0/8"] }
    const { sinks } = confinedSettings({ ...sink, "sinks.own.timeout": "1s" }, { ...fixed, "http.port": 8080 })
    assert.deepInclude(sinks.find(({ name }) => name === "s")?.dialLimits, { deny: ["10.0.0.0/8"], ownPorts: [8080] })
    assert.notProperty(sinks.find(({ name }) => name === "own"), "dialLimits")
  })

  it("knows the cluster ports of all workers", () => {
    const fixed = { "cluster.listen": "127.0.0.1:5000", "node.workers": 3, "node.worker": 2, "http.enabled": false }
    assert.sameMembers([...confinedSettings(sink, fixed).sinks[0]?.dialLimits?.ownPorts ?? []], [5000, 5001, 5002])
  })

  it("counts as the same on nodes with other ports", () => {
    const digests = (port: number) => uniformSettings(confinedSettings({ ...bridge, ...sink }, { "http.port": port }))
    assert.deepStrictEqual(digests(1), digests(2))
  })

  it.each([
    "http://169.254.1.1/",
    "http://0xa9fe0101/",
    "http://[fe80::1]/",
    "http://127.0.0.1:18083/",
    "postgres://u@localhost/d?host=/run/postgresql",
    "postgres://u@%2Frun%2Fpostgresql/d",
    "postgres://u@one.example/d?host=one.example&host=127.0.0.1&port=18083",
    "mysql://u@localhost/d?socket=/run/mysqld.sock",
    "redis://localhost?socket=/run/redis.sock"
  ])("%s is refused when it is set", (url) => {
    const stored = { "sinks.s.type": "http", "sinks.s.url": url }
    const [error] = changeErrors(defaultSettings, confinedSettings(stored), Object.keys(stored))
    assert.strictEqual(error?.key, "sinks.s.url")
    assert.match(error?.message ?? "", /needs outbound\.\w+ = true/)
  })
})

describe("a changed address", () => {
  const keysRefused = (stored: Values, change: Values) =>
    changeErrors(
      confinedSettings(stored),
      confinedSettings({ ...stored, ...change }),
      Object.keys(change)
    )
      .map(({ key }) => key)
  const moved = { "bridges.b.addresses": ["mqtts://one.example", "mqtts://two.example"] }

  it.each(Object.entries({
    "bridges.b.password": "secret",
    "bridges.b.username": "device?token=secret"
  }))("does not inherit %s", (key, secret) => {
    assert.deepStrictEqual(keysRefused({ ...bridge, [key]: secret }, moved), [key])
    assert.deepStrictEqual(keysRefused({ ...bridge, [key]: secret }, { ...moved, [key]: secret }), [])
    assert.deepStrictEqual(keysRefused({ ...bridge, [key]: secret }, { ...moved, [key]: "" }), [])
  })

  it.each(Object.entries({ "bridges.b.password": "file://secret", "bridges.b.password_command": ["token"] }))(
    "does not get %s of the file, on any node",
    (key, secret) => assert.include(errorsOf(bridge, { [key]: secret })["bridges.b.addresses"], key)
  )

  it("does not inherit headers or parameters, also not by way of an empty address", () => {
    const stored = { "auth_http.headers": ["X-Key: secret"], "auth_http.acl_req_params": "token=secret,topic=%t" }
    assert.sameMembers(keysRefused(stored, { "auth_http.super_req": "https://two.example/" }), Object.keys(stored))
  })

  it.each(Object.entries({
    "bridges.b.server_name": "two.example",
    "bridges.b.verify_name": false,
    "bridges.b.ca": "other.pem",
    "sinks.s.tls_verify": false,
    "sinks.s.type": "influx"
  }))("is like another %s", (key, value) => {
    const secrets = { "bridges.b.password": "secret", "sinks.s.url": "https://one.example/?token=secret" }
    const secret = key.startsWith("sinks") ? "sinks.s.url" : "bridges.b.password"
    assert.deepStrictEqual(keysRefused({ ...bridge, ...sink, ...secrets }, { [key]: value }), [secret])
    assert.deepStrictEqual(keysRefused({ ...bridge, ...sink }, { [key]: value }), [])
    const { [key]: _, ...fixed }: Values = { ...bridge, ...sink, ...secrets }
    assert.include(errorsOf({ [key]: value }, fixed)[key], secret)
  })

  it("cannot come as the header Host", () => {
    assert.hasAllKeys(errorsOf({ ...sink, "sinks.s.headers": ["host: two.example"] }), ["sinks.s.headers"])
  })

  it("keeps the secret if TLS gets stricter", () => {
    const stored = { ...bridge, "bridges.b.password": "secret", "bridges.b.verify_name": false }
    assert.deepStrictEqual(keysRefused(stored, { "bridges.b.verify_name": true }), [])
  })

  it("keeps the secret if no address is new", () => {
    const stored = { ...bridge, ...moved, "bridges.b.password": "secret", "bridges.b.username": "plant" }
    assert.deepStrictEqual(keysRefused(stored, { "bridges.b.addresses": ["mqtts://two.example"] }), [])
    assert.deepStrictEqual(keysRefused(stored, { "bridges.b.keep_alive": "10s" }), [])
  })

  it("cannot keep the stars of a hidden part", () => {
    assert.hasAllKeys(errorsOf({ ...sink, "sinks.s.url": "https://two.example/?token=********" }), ["sinks.s.url"])
  })
})
