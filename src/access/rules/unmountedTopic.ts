/** Returns the topic as the client wrote it, without its mount point. The access rules check this form. */
export const unmountedTopic = (mountpoint: string, topic: string): string =>
  mountpoint === "" ? topic : topic.slice(mountpoint.length)
