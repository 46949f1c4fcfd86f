// Lets commands decode payloads without a running node.
export { readAnnouncement } from "./announcement.ts"
export { loadAll } from "./loadDeclaration.ts"
export { TopicFormats } from "./TopicFormats.ts"
