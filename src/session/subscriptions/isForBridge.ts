// Bridges subscribe with No Local and Retain As Published, and hardly any other client does.
import type { SubscriptionRequest } from "../../mqtt/Packet.ts"

export const isForBridge = (
  { noLocal, retainAsPublished }: Pick<SubscriptionRequest, "noLocal" | "retainAsPublished">
): boolean => noLocal && retainAsPublished
