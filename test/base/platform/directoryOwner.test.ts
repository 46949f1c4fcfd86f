import { assert, describe, it } from "@effect/vitest"
import { type DirectoryConcern, directoryConcern } from "../../../src/base/platform/directoryOwner.ts"

const concern = (
  given: {
    readonly self: number
    readonly owner: number
    readonly linkOwner?: number
    readonly mode?: number
    readonly sudoUser?: number
    readonly isContainer?: boolean
  }
): DirectoryConcern | undefined => {
  const { isContainer = false, linkOwner, mode = 0o750, owner, self, sudoUser } = given
  const links = linkOwner === undefined ? [] : [{ path: "data/store.sqlite", owner: linkOwner }]
  return directoryConcern({ owner, mode, self, links }, { isContainer, sudoUser })
}

describe("other users who can change the data directory", () => {
  it("accepts a directory of the same user, of root, and of the user who called sudo", () => {
    assert.isUndefined(concern({ self: 1000, owner: 1000 }))
    assert.isUndefined(concern({ self: 0, owner: 0 }))
    assert.isUndefined(concern({ self: 998, owner: 998 }), "the package's directory")
    assert.isUndefined(concern({ self: 0, owner: 1000, sudoUser: 1000 }), "sudo emqttd")
    assert.isUndefined(concern({ self: 1000, owner: 0, mode: 0o2775 }), "fsGroup of Kubernetes")
  })

  it("root refuses a directory with links of another user, but accepts its own links", () => {
    const found = concern({ self: 0, owner: 1001, linkOwner: 1001 })
    assert.isTrue(found?.isDangerous)
    assert.match(found?.reason ?? "", /^data\/store\.sqlite is a symbolic link of user 1001,/)
    assert.isTrue(concern({ self: 0, owner: 0, linkOwner: 65534 })?.isDangerous)
    assert.isUndefined(concern({ self: 0, owner: 0, linkOwner: 0 }))
    assert.isUndefined(concern({ self: 0, owner: 1000, linkOwner: 1000, sudoUser: 1000 }))
  })

  it("root gets a warning for a directory of another user, and for links in a container's volume", () => {
    assert.isFalse(concern({ self: 0, owner: 1001 })?.isDangerous)
    assert.isFalse(concern({ self: 0, owner: 1001, sudoUser: 1000 })?.isDangerous)
    assert.isFalse(concern({ self: 0, owner: 1001, linkOwner: 1001, isContainer: true })?.isDangerous)
  })

  it("other users get a warning for a foreign directory, and everybody for one that all can write to", () => {
    assert.isFalse(concern({ self: 1000, owner: 1001 })?.isDangerous)
    for (const self of [0, 1000]) {
      const found = concern({ self, owner: self, mode: 0o777 })
      assert.isFalse(found?.isDangerous)
      assert.match(found?.reason ?? "", /chmod o-w/)
    }
  })
})
