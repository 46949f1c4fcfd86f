// Decodes Protocol Buffers by the types of .proto files. protobufjs parses the files and reads the wire format. Its
// `toObject` would keep the well-known types as they are, and its ProtoJSON would leave out the fields that are 0.
import { Result } from "effect"
import { Buffer } from "node:buffer"
import protobuf from "protobufjs"
import { exactNumber, type Json } from "../../../base/platform/json/Json.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { errorMessage, tryOr } from "../../../base/std/errors.ts"
import { someOf } from "../../../base/std/text.ts"
import type { PayloadFormat } from "../../../broker/publish/decodePayload.ts"
import { maxValues, shortFloat } from "../../../mqtt/sparkplug/decodeSparkplug.ts"
import { floatOf, type Integer, integerOf } from "../../../mqtt/sparkplug/readProtobuf.ts"
import type { DeclarationError, SchemaFile } from "./SchemaFile.ts"
import { binaryFormat, bytesValue, setMember, timestampValue, tooManyValues, type Walk } from "./values.ts"

/** A message of protobufjs. Its prototype has the default values. */
type Fields = Readonly<Record<string, unknown>> & { readonly $unknowns?: ReadonlyArray<Uint8Array> }
type Convert = (value: never, walk: Walk) => Json

const longValue = ({ high, low, unsigned }: protobuf.Long): Integer =>
  Math.abs(high) < 2 ** 20 && !(unsigned && high < 0)
    ? high * 2 ** 32 + (low >>> 0)
    : integerOf((BigInt(unsigned ? high >>> 0 : high) << 32n) + BigInt(low >>> 0))

const isLong = (type: string): boolean => type.endsWith("64")

const scalarConverter = (type: string): Convert => {
  if (isLong(type)) return longValue
  if (type === "float") return (value: number) => shortFloat(floatOf(value))
  if (type === "bytes") return (value: Uint8Array) => value.length === 0 ? "" : bytesValue(value)
  return type === "double" ? floatOf : (value) => value
}

type Members = Record<string, Json>

const durationValue = ({ nanos, seconds }: Members): Json => {
  const all = BigInt(String(seconds)) * 1_000_000_000n + BigInt(String(nanos))
  return exactNumber(`${all}e-9`)
}

/** These have one field, or one of several, and stand for its value. */
const wrapper = /^(?:Struct|(?:List|Double|Float|U?Int(?:32|64)|Bool|String|Bytes)?Value)$/

const wellKnown = ({ fullName, name }: protobuf.Type): ((members: Members) => Json) | undefined => {
  if (fullName !== `.google.protobuf.${name}`) return undefined
  if (name === "Timestamp") return ({ nanos, seconds }) => timestampValue(Number(seconds), Number(nanos))
  if (name === "Duration") return durationValue
  return wrapper.test(name) ? (members) => Object.values(members)[0] ?? null : undefined
}

/** Protobuf skips a field whose wire type is wrong. A payload of another type would then read as all zeros. */
const checkUnknown = (type: protobuf.Type, unknown: Uint8Array, walk: Walk): void => {
  const tag = protobuf.Reader.create(unknown).uint32()
  const field = type.fieldsById[tag >>> 3]
  if (field === undefined || (field.resolvedType instanceof protobuf.Enum && (tag & 7) === 0)) return
  walk.enter(field.name)
  throw new RangeError(`it is not of the type ${field.type}`)
}

/** Stops early in a payload with too many fields, and keeps the unknown ones for `checkUnknown`. */
class CountingReader extends protobuf.BufferReader {
  override discardUnknown = false
  private fields = 0

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    super(Buffer.from(buffer, byteOffset, length))
  }

  override tag(): number {
    if (++this.fields > maxValues) throw new RangeError(tooManyValues)
    return super.tag()
  }
}

class Converters {
  private readonly ofTypes = new Map<protobuf.Type, Convert>()

  message(type: protobuf.Type): Convert {
    const isNew = !this.ofTypes.has(type)
    const fields: Array<{ readonly name: string; readonly isOptional: boolean; readonly convert: Convert }> = []
    const finish = wellKnown(type)
    const converter = getOrInsert(this.ofTypes, type, () => (message: Fields, walk: Walk) => {
      for (const unknown of message.$unknowns ?? []) checkUnknown(type, unknown, walk)
      const members: Members = {}
      for (const { convert, isOptional, name } of fields) {
        if (isOptional && !Object.hasOwn(message, name)) continue
        walk.enter(name)
        members[name] = walk.leave(convert(message[name] as never, walk))
      }
      return finish === undefined ? members : finish(members)
    })
    // A type may contain itself, so its converter is known before those of its fields are made.
    // `setup` applies the syntax or edition of the file, which decides about presence.
    for (const field of isNew ? type.setup().fieldsArray : []) {
      const convert = this.field(field.resolve())
      const isSingle = !field.repeated && !field.map
      const isOptional = isSingle && (field.hasPresence || field.resolvedType instanceof protobuf.Type)
      fields.push({ name: field.name, isOptional, convert })
    }
    return converter
  }

  private field(field: protobuf.Field): Convert {
    const convert = this.single(field)
    const member = (step: string | number, value: never, walk: Walk): Json => {
      walk.enter(step)
      return walk.leave(convert(value, walk))
    }
    if (!(field instanceof protobuf.MapField)) {
      return field.repeated ? (list: Array<never>, walk) => list.map((one, at) => member(at, one, walk)) : convert
    }
    const [hasLongKeys, isUnsigned] = [isLong(field.keyType), /^(?:uint|fixed)/.test(field.keyType)]
    return (map: Record<string, never>, walk) => {
      const members: Members = {}
      for (const [given, value] of Object.entries(map)) {
        const key = hasLongKeys ? String(protobuf.util.longFromKey(given, isUnsigned)) : given
        setMember(members, key, member(key, value, walk))
      }
      return members
    }
  }

  private single({ resolvedType: type, type: name }: protobuf.Field): Convert {
    if (type instanceof protobuf.Type) return this.message(type)
    if (type === null) return scalarConverter(name)
    return type.fullName === ".google.protobuf.NullValue"
      ? () => null
      : (value: number) => type.valuesById[value] ?? value
  }
}

const messagesIn = ({ nestedArray }: protobuf.NamespaceBase, isTop = false): ReadonlyArray<protobuf.Type> =>
  nestedArray.flatMap((one) =>
    one instanceof protobuf.Type
      ? [one, ...isTop ? [] : messagesIn(one)]
      : one instanceof protobuf.Namespace && one.fullName !== ".google.protobuf"
      ? messagesIn(one, isTop)
      : []
  )

/** An import needs its file in the list only if the message uses its types. So the options of nanopb need none. */
const parseFiles = (files: ReadonlyArray<SchemaFile>): Result.Result<protobuf.Root, DeclarationError> =>
  Result.gen(function* () {
    const root = new protobuf.Root()
    const imports = new Set<string>()
    for (const { name, text } of files) {
      const parsed = yield* Result.try({
        try: () => protobuf.parse(text, root, { keepCase: true }),
        catch: (error) => ({ key: "proto", message: `${name}: ${errorMessage(error)}` })
      })
      for (const one of parsed.imports ?? []) imports.add(one)
    }
    for (const one of imports) {
      const builtIn = protobuf.common.get(one)?.nested
      // The operator may have listed the file of a well-known type.
      if (builtIn !== undefined) tryOr(() => root.addJSON(builtIn), undefined)
    }
    return root
  })

const findType = (root: protobuf.Root, name: string): Result.Result<protobuf.Type, DeclarationError> => {
  const all = messagesIn(root, name === "")
  const exact = all.filter(({ fullName }) => fullName === `.${name}`)
  const [type, other] = exact.length > 0
    ? exact
    : all.filter(({ fullName }) => name === "" || fullName.endsWith(`.${name}`))
  if (type !== undefined && other === undefined) return Result.succeed(type)
  const names = someOf(all.map(({ fullName }) => fullName.slice(1)))
  return Result.fail(
    all.length === 0
      ? { key: "proto", message: "the files define no message" }
      : { key: "message", message: `expected one of the message types ${names}` }
  )
}

export const protobufFormat = (
  files: ReadonlyArray<SchemaFile>,
  message: string
): Result.Result<PayloadFormat, DeclarationError> =>
  Result.gen(function* () {
    const type = yield* findType(yield* parseFiles(files), message)
    const convert = yield* Result.try({
      try: () => new Converters().message(type),
      catch: (error) => ({ key: "proto", message: `${errorMessage(error)}. List the imported files too` })
    })
    return binaryFormat("Protobuf", (payload, walk) => {
      return convert(type.decode(new CountingReader(payload)) as never, walk)
    })
  })
