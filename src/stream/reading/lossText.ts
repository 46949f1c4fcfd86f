// Says for people what has become of lost messages. The broker and the command line use it.

/** Completes "the messages …". */
export const lossText = ({ cause, reason }: { readonly reason: string; readonly cause?: string | undefined }): string =>
  cause === "not_kept"
    ? "were not kept while the store was full or failed"
    : cause === "gone"
    ? "are gone with the store of that node"
    : `are ${reason}`
