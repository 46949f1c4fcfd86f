// Reads a whole file of users, client ids or access rules at once. The broker does the same in slices.
import { clientIdsParser } from "../../src/access/authenticators/clientIdFile/authenticator.ts"
import {
  type FileError,
  type LineParser,
  linesOfFile,
  passwordFileParser
} from "../../src/access/authenticators/passwordFileParser.ts"
import { parsers, type RuleTextType } from "../../src/access/rules/loadRules.ts"
import { atOnce } from "../../src/base/otp/inSlices.ts"

const parseLines = <A extends { readonly errors: ReadonlyArray<FileError> }>(
  { parsed, take }: LineParser<A>,
  text: string
): A => {
  for (const [index, content] of linesOfFile(text).entries()) take(content, index + 1)
  return parsed
}

export const parsePasswordFile = (text: string) => parseLines(passwordFileParser(), text)

export const parseClientIds = (text: string) => parseLines(clientIdsParser(), text)

export const parseRules = (type: RuleTextType, file: string, text: string) => atOnce(parsers[type](file, text))
