// Adds up the pages of a search, for the API, `emqttd ctl` and the dashboard. Pure.
import type { SearchPage } from "./api.ts"

export const emptyPage: SearchPage = { messages: [], searched: [], not_searched: [], missing: [], next: null }

export const addPage = (sum: SearchPage, page: SearchPage): SearchPage => ({
  messages: [...sum.messages, ...page.messages],
  searched: [...new Set([...sum.searched, ...page.searched])],
  not_searched: [...new Set([...sum.not_searched, ...page.not_searched])],
  missing: [...new Map([...sum.missing, ...page.missing].map((one) => [one.node, one])).values()],
  next: page.next
})
