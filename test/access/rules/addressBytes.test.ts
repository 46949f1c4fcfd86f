// The parser of IPv4 addresses is our own, so it is compared with the one of the runtime.
import { isIPv4 } from "node:net"
import { expect, it } from "vitest"
import { addressBytes } from "../../../src/access/rules/AddressRange.ts"

const parts = ["", "0", "00", "01", "7", "10", "199", "255", "256", "1000", "-1", "1a", " 1", "/", "１"]

it("takes the same IPv4 addresses as node:net", () => {
  const texts = ["", ".", "1.2.3", "1.2.3.4.5", "1.2.3.4.", "1.2.3.4%eth0"]
  for (const one of parts) for (const other of parts) texts.push(`${one}.1.${other}.2`, `3.${one}.4.${other}`)
  for (const text of texts) {
    expect(addressBytes(text), text).toEqual(isIPv4(text) ? text.split(".").map(Number) : undefined)
  }
})
