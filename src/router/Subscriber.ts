// Exports the types of a session and its subscription, as the router sees them. `Subscriber` is declared in Route.ts,
// because the two types refer to each other.
export type { Subscriber } from "./Route.ts"
export type { Subscription } from "./Subscription.ts"
