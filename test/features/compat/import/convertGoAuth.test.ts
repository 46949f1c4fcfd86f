// The plugin mosquitto-go-auth, and the settings with which Home Assistant's Mosquitto app uses it.
import { assert, it } from "@effect/vitest"
import { freePort } from "../../../support/freePort.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { ImportFolder, mosquitto } from "./converted.ts"

const plugin = "auth_plugin /usr/share/mosquitto/go-auth.so"
const optionLines = (options: object) => Object.entries(options).map(([key, value]) => `auth_opt_${key} ${value}`)
const ofApp = (changes: object = {}) => [
  plugin,
  ...optionLines({
    backends: "files,http",
    hasher: "pbkdf2",
    cache: true,
    auth_cache_seconds: 300,
    acl_jitter_seconds: 30,
    log_level: "error",
    files_password_path: "/pw",
    files_acl_path: "/etc/mosquitto/acl",
    http_host: "127.0.0.1",
    http_port: 80,
    http_getuser_uri: "/authentication",
    http_superuser_uri: "/superuser",
    http_aclcheck_uri: "/acl",
    ...changes
  })
]

it("keeps the listeners and the logins of the app, and names the users that are lost", async (context) => {
  const [folder, port] = [new ImportFolder(), await freePort()]
  context.onTestFinished(() => folder.remove())
  const hash = "PBKDF2$sha512$1000$7CiSnN/q+CjoCs9r1CNUuA==$Rk72LNNxD9/y7co1r2JAurQGwg4DWNThtU73m037fNk="
  const lines = ofApp({ files_password_path: folder.write("pw", `plug:${hash}\n`) })
  folder.write("mosquitto.conf", [...lines, "allow_anonymous true", `listener ${port} 127.0.0.1`].join("\n"))
  assert.include(await folder.convert("mosquitto.conf"), "Home Assistant's own users cannot log in")
  await folder.start()
  const connects = async (login: object) => {
    const client = await TestClient.open(port, 5)
    return client.connect(login).then(() => true, () => false).finally(() => client.drop())
  }
  const as = (password: string) => connects({ username: "plug", password: Buffer.from(password) })
  assert.deepStrictEqual([await as("public"), await as("wrong"), await connects({})], [true, false, false])
})

it("keeps an acl_file and required client certificates beside the plugin", () => {
  const tls = ["listener 8883", "cafile /ca", "certfile /c", "keyfile /k", "require_certificate true"]
  const { tree } = mosquitto(...ofApp(), "acl_file /a", ...tls)
  assert.deepStrictEqual(tree.authentication.links, ["password_file"])
  assert.deepStrictEqual(tree.authorization.sources, [{ type: "mosquitto", path: "/a" }])
  assert.deepInclude(tree.listeners.tls, { client_certificate: "required" })
  assert.isUndefined(tree.listeners.tls.enabled)
})

const ofFiles = (more: object) => [plugin, ...optionLines({ backends: "files", files_password_path: "/pw", ...more })]

it.each([
  ["only a password file", ofFiles({}), undefined],
  ["an ACL file of the plugin", ofFiles({ files_acl_path: "/acl" }), false],
  ["a database", ofFiles({ backends: "files, postgres" }), false],
  ["salts in UTF-8", ofFiles({ hasher_salt_encoding: "utf-8" }), false],
  ["client ids as user names", ofFiles({ use_clientid_as_username: true }), false],
  ["a file that checks no users", ofFiles({ files_register: "acl" }), false],
  ["a second password file", [...ofFiles({}), "password_file /other"], false],
  ["another HTTP service than the app's", ofApp({ http_host: "auth.example" }), false],
  ["another ACL file than the app's", ofApp({ files_acl_path: "/acl" }), false],
  ["an option that the app lacks", ofApp({ http_response_mode: "json" }), false]
])("opens a listener only with all its protection: %s", (_, lines, enabled) => {
  assert.strictEqual(mosquitto(...lines, "listener 1883").tree.listeners.tcp.enabled, enabled)
})

it.for([["json", "go_auth"], ["text", "go_auth"], ["status", "status"]])(
  "names the response format for an HTTP service in the mode %s",
  async ([mode, format], context) => {
    const folder = new ImportFolder()
    context.onTestFinished(() => folder.remove())
    folder.write("mosquitto.conf", [plugin, ...optionLines({ backends: "http", http_response_mode: mode })].join("\n"))
    assert.include(await folder.convert("mosquitto.conf"), `auth_http.response_format = "${format}"`)
  }
)
