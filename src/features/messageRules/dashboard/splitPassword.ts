// Takes the password out of the URL of a database, as hosting services show it. Pure.
import { tryOr } from "../../../base/std/errors.ts"
import { hidden } from "../../../dashboard/forms/draft.ts"
import type { Login } from "../../../manage/web/dashboard/login.ts"

/** People paste a password without escapes. So it ends at the first @ that only host, path and parameters follow. */
const withPassword = /^\s*((\w+):\/\/[^:/?]*):(.*?)@([^@?]*(?:\?[\w.-]+=.*?|\?)?)\s*$/

/** Returns the entries of the sink. Undefined if the text is not the URL of a database with a password. */
export const splitPassword = (text: string, forms: Login["sinks"]) => {
  const [, start = "", scheme = "", password = "", rest = ""] = withPassword.exec(text) ?? []
  const type = Object.keys(forms).find((one) => forms[one]?.schemes?.includes(scheme))
  // In "user@host:5432/db?name=a@b", a port follows the colon.
  const isPort = /^\d+[/?]/.test(password)
  if (type === undefined || isPort || password === "" || password === hidden) return undefined
  const url = start.endsWith("//") ? start + rest : `${start}@${rest}`
  return { type, url, password: tryOr(() => decodeURIComponent(password), password) }
}
