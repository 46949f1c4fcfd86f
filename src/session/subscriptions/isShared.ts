/** Returns true if the topic filter is that of a shared subscription. */
export const isShared = (topicFilter: string): boolean => /^(\$local\/)?\$(share|queue)\//.test(topicFilter)
