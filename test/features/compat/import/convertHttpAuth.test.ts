// The HTTP authentication of EMQX 4 and 5: the requests that the import makes of it, and how responses count then.
import { assert, describe, it } from "@effect/vitest"
import { verdictOf } from "../../../../src/access/authenticators/http/httpResponse.ts"
import { InputError } from "../../../../src/base/std/InputError.ts"
import { importFiles } from "./converted.ts"

const emqx5 = (more: string, others = "") =>
  importFiles({
    "emqx.conf": `authentication = [{ mechanism = password_based, backend = http, method = post
      url = "http://127.0.0.1:1/a%C3%A4/\${clientid}"
      body { user = "\${username}", pass = "\${password}", from = "100%-\${peerhost}" }
      ${more} } ${others}]`
  })

const emqx4 = (...more: ReadonlyArray<string>) =>
  importFiles({
    "etc/emqx.conf": "listener.tcp.a = 1883\nallow_anonymous = true\nacl_nomatch = allow\nacl_file = etc/acl.conf",
    "etc/acl.conf": "{allow, all}.",
    "etc/plugins/emqx_auth_http.conf": [
      "auth.http.auth_req.url = http://127.0.0.1:1/auth",
      "auth.http.auth_req.headers.content-type = application/json",
      "auth.http.auth_req.params = u=%u,p=%P,via=%r",
      ...more
    ].join("\n"),
    "data/loaded_plugins": "{emqx_retainer, true}.\n{emqx_auth_http, true}."
  })

describe("the HTTP authenticator of EMQX 5", () => {
  it("keeps its URL, body, headers and time limit", async () => {
    const { notes, tree } = await emqx5(`headers { X-Key = hush, connection = keep-alive }, request_timeout = 8s
      connect_timeout = 15s, pool_size = 8, ssl { enable = false, verify = verify_peer }`)
    assert.deepStrictEqual(tree.authentication, { links: ["http"], timeout: "8s" })
    assert.deepStrictEqual(tree.auth_http, {
      auth_req: "http://127.0.0.1:1/a%%C3%%A4/%c",
      auth_req_method: "json",
      auth_req_params: "user=%u,pass=%P,from=100%%-%a",
      response_format: "emqx5",
      headers: ["accept: application/json", "x-key: hush"],
      timeout: "8s",
      pool_size: 8
    })
    assert.notInclude(notes.join(), "hush")
  })

  it.each([
    ["method = get", "get"],
    [`headers { Content-Type = "application/x-www-form-urlencoded" }`, "post"]
  ])("with %s has the method %s", async (more, method) => {
    assert.strictEqual((await emqx5(more)).tree.auth_http.auth_req_method, method)
  })

  it.each([
    [`body { pem = "\${cert_pem}" }`, ""],
    [`body { list = "a,b" }`, ""],
    [`body { device { id = "\${clientid}" } }`, ""],
    [`precondition = "is_empty_val(password)"`, ""],
    [`url = "https://a.invalid", ssl.certfile = a.pem`, ""],
    [`url = "http://\${username}.invalid"`, ""],
    ["", ", { mechanism = password_based, backend = built_in_database }"]
  ])("lets nobody in with %s%s", async (more, others) => {
    const { closed, settings } = await emqx5(more, others)
    assert.include(closed, "no client can connect")
    assert.deepStrictEqual([settings.authentication.links, settings.access.anonymous], [["anonymous"], "nowhere"])
  })
})

describe("the plugin emqx_auth_http", () => {
  it("keeps its three requests, and is asked before the ACL file", async () => {
    const { closed, tree } = await emqx4(
      "auth.http.super_req = 127.0.0.1:1/super",
      "auth.http.acl_req.url = http://127.0.0.1:1/acl",
      "auth.http.acl_req.method = get"
    )
    assert.deepStrictEqual([closed, tree.authentication.links, tree.access.anonymous], ["", ["http"], "nowhere"])
    assert.deepStrictEqual(tree.authorization.sources, [{ type: "http" }, {
      type: "acl_config",
      path: "/etc/acl.conf"
    }])
    assert.deepInclude(tree.auth_http, {
      auth_req_method: "json",
      auth_req_params: "u=%u,p=%P,via=mqtt",
      super_req: "http://127.0.0.1:1/super",
      super_req_method: "post",
      acl_req_method: "get",
      acl_req_params: "access=%A,username=%u,clientid=%c,ipaddr=%a,topic=%t,mountpoint=undefined",
      response_format: "emqx4"
    })
  })

  it.each([
    "auth.http.acl_req.params = port=%p",
    "auth.http.acl_req.headers.x-key = other"
  ])("denies every topic with %s", async (line) => {
    const { tree } = await emqx4("auth.http.acl_req.url = http://127.0.0.1:1/acl", line)
    assert.deepStrictEqual(tree.authorization, { no_match: "deny", sources: [] })
  })

  it("is converted from the variables of a container", async () => {
    const { tree } = await importFiles({
      "compose.yaml": `services:\n  mq:\n    image: emqx/emqx:4.4.19\n    environment:
      EMQX_LOADED_PLUGINS: emqx_auth_http,emqx_dashboard\n      EMQX_AUTH__HTTP__AUTH_REQ__URL: http://api/auth`
    })
    assert.deepStrictEqual([tree.authentication.links, tree.auth_http.auth_req], [["http"], "http://api/auth"])
  })
})

it.each([
  [200, "", "allow", "ignore"],
  [200, "ignore", "ignore", "ignore"],
  [200, `{"code":401}`, "allow", "ignore"],
  [200, `{"result":"ok"}`, "allow", "ignore"],
  [200, `{"result":"deny"}`, "allow", "deny"],
  [200, `{"result":"allow","is_superuser":"true","user_name":"root"}`, "allow", "superuser"],
  [200, `{"result":"allow","mountpoint":"a/"}`, "failure", "allow"],
  [200, `{"result":"allow","clientid_override":"a"}`, "allow", "failure"],
  [201, `{"result":"allow"}`, "deny", "ignore"],
  [204, "", "deny", "allow"],
  [403, "", "deny", "ignore"]
])("status %i with %j means %s in the format emqx4, and %s in emqx5", (status, body, ...expected) => {
  const results = (["emqx4", "emqx5"] as const).map((format) => {
    const verdict = verdictOf({ status, body, isJson: body.startsWith("{") }, "", format)
    if (verdict instanceof InputError) return "failure"
    return verdict.userName ?? (verdict.superuser ? "superuser" : verdict.result)
  })
  assert.deepStrictEqual(results, expected)
})
