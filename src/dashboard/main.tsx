// Starts the dashboard. This folder and the files *.tsx of manage/ run in the browser, and import only types and a few
// pure files from the broker. Text of clients reaches the page only as text nodes, through widgets/Text.tsx.
import { render } from "preact"
import { Page } from "./Page.tsx"
import { loadFirstLogin } from "../features/sso/dashboard/ssoLogin.ts"
import { followTheme } from "./state/theme.ts"

followTheme()
void loadFirstLogin()
const root = document.getElementById("page") ?? document.body
// The broker has put there why this script may not load.
root.replaceChildren()
render(<Page />, root)
