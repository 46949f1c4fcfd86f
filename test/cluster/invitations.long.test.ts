// Tokens and kept memberships, with brokers in this process. inviteProcesses.long.test.ts has the restart of a single node.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { afterEach, assert, describe, it } from "vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { Invitations, maxOpenInvitations } from "../../src/cluster/invitations/Invitations.ts"
import { acceptToken, type Frame, keyOfToken, newToken, presentToken } from "../../src/cluster/links/invitation.ts"
import { membershipFile, readMembership } from "../../src/config/KeptMembership.ts"
import type { Broker } from "../../src/library/LibraryApi.ts"
import { startEmbedded } from "../../src/library/startEmbedded.ts"
import { ctlPrincipal } from "../../src/manage/Principal.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { adminCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { startHttpBroker } from "../support/httpBroker.ts"

const secret = "the secret of the test's cluster"
const cleanUps: Array<() => unknown> = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
})

const newDirectory = (): string => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-invite-"))
  cleanUps.push(() => fs.rmSync(directory, { recursive: true, force: true }))
  return directory
}

const newNode = async () => {
  const [data, listen] = [newDirectory(), `127.0.0.1:${await freePort()}`]
  let broker: Broker | undefined
  const ctl = (...words: Array<string>) => runInProcess(["ctl", ...words, "--data", data])
  const node = {
    data,
    listen,
    ctl,
    log: "",
    stop: () => broker?.close(),
    start: async (cluster: object = {}) => {
      await node.stop()
      node.log = ""
      broker = await startEmbedded({
        node: { data_dir: data },
        admin: { socket: "emqttd.sock" },
        log: { level: "debug" },
        cluster,
        onLog: (line) => void (node.log += `${JSON.stringify(line)}\n`)
      })
    },
    /** Returns the error, or "" if the node has started. */
    join: (line: object) => node.start({ listen, ...line }).then(() => "", ({ message }: Error) => message),
    invite: async (...flags: Array<string>) => {
      const { addresses, token } = JSON.parse((await ctl("cluster", "invite", "--json", ...flags)).stdout)
      return { peers: addresses, token }
    },
    linked: (other: { listen: string }) =>
      eventually("the link", () => node.log.includes(`link up","fields":{"node":"emqttd@${other.listen}"`))
  }
  cleanUps.push(node.stop)
  return node
}

const newInviter = async () => {
  const node = await newNode()
  const restart = () => node.start({ listen: node.listen, secret, name: "plant" })
  await restart()
  return Object.assign(node, { restart })
}

describe("a token", () => {
  it("survives a restart of the inviter, admits one of two nodes, and appears nowhere", async () => {
    const [inviter, ...nodes] = [await newInviter(), await newNode(), await newNode()]
    const line = await inviter.invite()
    assert.match(line.token, /^[0-9a-f]{64}$/)
    const shown = [inviter.log]
    await inviter.restart()
    shown.push((await inviter.ctl("log", "audit")).stdout)
    assert.match(shown[1], /ctl +cluster: invitation made/)
    const errors = await Promise.all(nodes.map((node) => node.join(line)))
    const [winner, loser] = errors[0] === "" ? nodes : nodes.toReversed()
    assert.include(errors.join(""), `the token was already used by emqttd@${winner.listen}`)
    assert.isFalse(fs.existsSync(membershipFile(loser.data, "secret")))
    await winner.linked(inviter)
    for (const { data, log } of [inviter, winner]) {
      shown.push(log)
      const folder = path.join(data, "membership")
      for (const file of fs.readdirSync(folder).map((name) => path.join(folder, name))) {
        shown.push(fs.readFileSync(file, "utf8"))
        if (process.platform !== "win32") assert.equal(fs.statSync(file).mode & 0o777, 0o600)
      }
    }
    const settings = (await winner.ctl("config", "get", "--json")).stdout
    assert.include(settings, "cluster.token")
    assert.notInclude([...shown, settings].join(), line.token)
  })

  it("is refused with a reason, and stays valid after an error of the new node", async () => {
    const [inviter, node] = [await newInviter(), await newNode()]
    const [expired, line] = [await inviter.invite("--for", "1ms"), await inviter.invite()]
    assert.match(await node.join({ ...line, token: newToken() }), /wrong token/)
    assert.match(await node.join({ ...line, name: "office" }), /different cluster.name/)
    assert.match(await node.join({ ...line, advertise: inviter.listen }), /already has a node .* --node-name/)
    assert.match(await node.join({ ...line, listen: inviter.listen }), /cluster port: .* --cluster-listen/)
    assert.match(await node.join(expired), /the token has expired/)
    // The node gets the secret, and cannot store it.
    fs.mkdirSync(membershipFile(node.data, "secret"))
    assert.match(await node.join(line), /cannot use the folder/)
    assert.include(inviter.log, "invitation used")
    fs.rmdirSync(membershipFile(node.data, "secret"))
    const tokenFile = path.join(node.data, "token")
    fs.writeFileSync(tokenFile, `${line.token}\r\n`)
    assert.equal(
      await node.join({ peers: [`127.0.0.1:${await freePort()}`, ...line.peers], token_file: tokenFile }),
      ""
    )
    fs.rmSync(tokenFile)
    assert.equal(await node.join({ peers: line.peers, token_file: tokenFile }), "")
    await node.linked(inviter)
  })

  it("gives a foreign node no secret until that has archived its data", async () => {
    const [inviter, node] = [await newInviter(), await newNode()]
    await node.start()
    for (const { ctl } of [inviter, node]) assert.equal((await ctl("config", "set", "queue.capacity=77")).code, 0)
    const line = await inviter.invite()
    assert.match(await node.join(line), /emqttd store prepare-join/)
    assert.isFalse(fs.existsSync(membershipFile(node.data, "secret")))
    assert.equal((await runInProcess(["store", "prepare-join", "--data", node.data])).code, 0)
    assert.equal(await node.join(line), "")
    await node.linked(inviter)
  })

  it("ends by the broker's clock, and only some are open", () => {
    let now = 1_000_000
    const invitations = new Invitations(newDirectory(), () => now)
    const [first = ""] = Array.from({ length: maxOpenInvitations }, () => invitations.add(1_000))
    assert.isUndefined(invitations.add(1_000))
    const reasons = [1_000_999, 0, 1_001_000].map((time) => {
      now = time
      return invitations.whyInvalid(keyOfToken(first), "claim")
    })
    assert.deepEqual(reasons, [undefined, "the token has expired", "the token has expired"])
    assert.isString(invitations.add(1_000))
  })

  it.each([
    ["no proof", undefined, 2],
    ["the inviter's proof", FrameKind.Challenge, 0],
    ["the new node's proof", FrameKind.Proof, 1]
  ])("lets a node send data only after a right proof: %s is damaged", (_, damaged, sealed) => {
    const sent: Array<Frame & { readonly to: number }> = []
    const writer = (to: number) => ({
      write: (bytes: Buffer, start: number, end: number) =>
        sent.push({ to, kind: bytes[start + 4], body: Buffer.from(bytes.subarray(start + 5, end)) }) > 0
    })
    const key = keyOfToken(newToken())
    const sides = [presentToken(writer(1), key, "request"), acceptToken(writer(0), [key], () => secret)]
    for (const side of sides) side.next()
    const results = []
    for (const frame of sent) {
      if (frame.kind === damaged) frame.body[frame.body.length - 1] ^= 1
      assert.isFalse(frame.body.includes(secret))
      results.push(sides[frame.to].next(frame).value)
    }
    assert.lengthOf(sent.filter(({ kind }) => kind === FrameKind.Sealed), sealed)
    assert.equal(results.includes(secret), damaged === undefined)
  })
})

it("keeps the peers and a changed secret without the inviter, and starts alone after a leave", async () => {
  const [inviter, second, third] = [await newInviter(), await newNode(), await newNode()]
  const line = await inviter.invite()
  assert.equal(await second.join(line), "")
  assert.equal(await third.join(await second.invite()), "")
  await eventually("the later peer", () => readMembership(second.data)?.peers.length === 2)
  await inviter.stop()
  for (const { data } of [second, third]) {
    fs.writeFileSync(membershipFile(data, "secret"), "another secret of this cluster\n")
    assert.equal((await runInProcess(["check", "--data", data])).code, 0)
  }
  await second.stop()
  // These settings win, so only the second node knows an address of the other.
  await third.start({ secret: "another secret of this cluster", peers: [inviter.listen] })
  assert.equal(await second.join(line), "")
  await second.linked(third)

  // It may hold the replica of the inviter.
  assert.equal((await second.ctl("cluster", "leave", "--force")).code, 0)
  await eventually("the peer is dropped", () => !JSON.stringify(readMembership(third.data)).includes(second.listen))
  await second.start()
  assert.notInclude(second.log, "cluster: listening")
  await second.start({ peers: [third.listen] })
  await second.linked(third)
})

it("has a route to invitations only on the local socket", async () => {
  const node = await startHttpBroker()
  cleanUps.push(() => node.stop())
  const request = { lifetime_millis: 1_000, listen: "", advertise: "", force: false, is_waiting: false }
  assert.match((await adminCall(node, "POST", "/invite", request)).body.message, /cannot restart itself/)
  const post = {
    method: "POST",
    headers: { ...node.as.administrator, "content-type": "application/json" },
    body: JSON.stringify(request)
  }
  assert.oneOf((await fetch(`${node.url}/invite`, post)).status, [404, 405])
  // The same router serves the requests of other nodes.
  assert.equal(
    (await node.broker.api.handler(new Request("http://localhost/invite", post), ctlPrincipal)).status,
    404
  )
  const { paths } = await (await fetch(`${node.url}/openapi.json`, { headers: node.as.administrator })).json()
  assert.notMatch(Object.keys(paths).join(), /invit/)
})

it("names the command for a peer without a token or a secret", async () => {
  for (const [peer, code] of [["192.0.2.1:4370", 2], ["peer.example", 0]] as const) {
    const ended = await runInProcess(["check", "--data", newDirectory(), "--cluster", peer])
    assert.include(ended.stderr, "emqttd ctl cluster invite")
    assert.equal(ended.code, code)
  }
})
