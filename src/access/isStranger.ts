// Says whether an accepted client could be anybody. What such a client does to itself must not page the operator.
import { isPrivate } from "../base/platform/addresses.ts"
import type { Subject } from "./rules/Rule.ts"

export const isStranger = ({ address, by, certificateName }: Subject): boolean =>
  by === "anonymous" && certificateName === undefined && address !== undefined && !isPrivate(address)
