// Lets the browser write a response of the API to the disk as it comes, so that it may have any size. A link cannot
// carry the token of the login, and an address would take it into logs. So a form posts it.
import { keptToken, withQuery } from "./api.ts"

/** `path` begins with api/v1/. A refusal appears in a new tab. */
export const download = (path: string): void => {
  const form = Object.assign(document.createElement("form"), {
    method: "post",
    action: withQuery("dashboard/download", { path }),
    target: "_blank"
  })
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "token", value: keptToken() }))
  document.body.append(form)
  form.submit()
  form.remove()
}
