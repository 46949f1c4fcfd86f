import type { Buffer } from "node:buffer"
import { parser } from "mqtt-packet"
import type { Packet as ParsedPacket, PacketCmd, Parser } from "mqtt-packet"
import type { ProtocolVersion } from "./Packet.ts"
import { malformed } from "./ProtocolError.ts"

/**
 * Turns mqtt-packet's event-based parser into a function: one whole packet in, one object out. Live traces use it, with
 * one parser for CONNECT and one for each version. That is safe because `parse` gives its result before it returns.
 * A packet that mqtt-packet rejects causes a ProtocolError and does not affect the next one.
 */

let parsed: ParsedPacket | undefined
let refused: unknown

const make = (version: ProtocolVersion): Parser =>
  parser({ protocolVersion: version })
    .on("packet", (packet) => {
      parsed = packet
    })
    .on("error", (error: unknown) => {
      refused = error
    })

let parsers = { 1: make(4), 3: make(3), 4: make(4), 5: make(5) }

/** `which` is the protocol version, or 1 for CONNECT, whose version is in the packet itself. */
export const parsePacket = <C extends PacketCmd>(
  which: 1 | ProtocolVersion,
  command: C,
  frame: Buffer
): Extract<ParsedPacket, { readonly cmd: C }> => {
  parsed = undefined
  refused = undefined
  try {
    parsers[which].parse(frame)
  } catch (error) {
    refused = error
  }
  const packet = parsed as ParsedPacket | undefined
  parsed = undefined
  if (refused === undefined && packet !== undefined && isCommand(packet, command)) return packet
  // The parser may still hold half a packet, so a new one replaces it.
  parsers = { ...parsers, [which]: make(which === 1 ? 4 : which) }
  const reason = refused instanceof Error ? refused.message : "no packet"
  throw malformed("MQTT5-4.13.1", `a ${command} that mqtt-packet cannot read: ${reason}`)
}

const isCommand = <C extends PacketCmd>(
  packet: ParsedPacket,
  command: C
): packet is Extract<ParsedPacket, { readonly cmd: C }> => packet.cmd === command
