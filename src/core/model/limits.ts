/**
 * Every bound of the protocol, with its reason. Printed in docs/reference/limits.md.
 */

/** Node identities in one network. Further ones are refused. muster is designed for 1000 nodes. The default pod network has room for 256. */
export const membersMax = 4_096

/** Size of one protocol message. A plan for 1000 nodes with its evidence is about 300 KiB. */
export const messageBytesMax: number = 2 * 1_024 * 1_024

/**
 * Size of one chunk of a rollout. File chunks are much smaller; a chunk list of this size covers an image of several
 * gigabytes.
 */
export const chunkBytesMax: number = 2 * 1_024 * 1_024

/** Chunks that one transfer requests or buffers ahead of its reader: a few megabytes, which fill a long link. */
export const chunksAheadMax = 32

/** Voters per plan generation. More would add latency, not safety. */
export const votersMax = 7

/** Nodes listed in the initial plan when bootstrap is `auto` or `voters`. */
export const charterListMax = 128

/**
 * How far a ballot number may exceed the last one that a voter promised. At one attempt per second, this takes two
 * years. A malicious node needs 100 million messages to exhaust all numbers.
 */
export const ballotLeapMax = 2 ** 26

/** Addresses (multiaddrs) that one node advertises. A machine has few network links. */
export const endpointsMax = 16

/** Length of any text in a message (note, reason, k3s flag), in UTF-16 code units. */
export const textBytesMax = 1_024

/** Local networks that one node reports. */
export const localNetworksMax = 32

/** SWIM claims per message. They are piggybacked, so the limit is small. */
export const claimsPerMessageMax = 32

/** Node records per gossip message. */
export const recordsPerMessageMax = 64

/**
 * Size of one node record as JSON, so that `recordsPerMessageMax` of them fit into one message. A typical record is 3
 * KiB, or 10 KiB if it lists 128 voters.
 */
export const recordBytesMax: number = 31 * 1_024

/** Plan headers per message. A longer history is requested in parts. */
export const headersPerMessageMax = 64

/** Plan headers buffered per peer while catching up: one cluster change per hour for three years. */
export const headersPendingMax = 32_768

/** Node assignments per plan: one for each node. */
export const assignmentsMax: number = membersMax

/**
 * Signed statements stored per voter, initial server and operator: at most one `dead` and one `silent` for each node.
 */
export const statementsPerSignerMax: number = 2 * assignmentsMax

/**
 * Signed statements stored for all other signers together: nodes whose disk was moved, and voters of a plan that has
 * not arrived yet.
 */
export const statementsOfOthersMax = 512

/** Removed nodes that a plan remembers. The oldest are dropped first. */
export const retiredMax = 1_024

/**
 * Signed statements that one plan carries as evidence: those of a majority of the voters, and an etcd member list from
 * each.
 */
export const evidenceMax = 64

/** Operator keys: the main one and those of deputies. */
export const operatorsMax = 8

/** Vouchers that nodes have joined with. A site typically uses one per batch of machines. */
export const vouchersMax = 1_024

/**
 * Signed requests that a plan keeps as proof of its settings: one for each ban and for each change of the operator keys,
 * about 400 bytes each. Further ones are refused.
 */
export const provenRequestsMax = 2_048

/** Previous settings that one signed request may replace: the current ones, and those of pending requests. */
export const basesMax = 16

/** Nodes per ban request. */
export const bannedAtOnceMax = 64

/** Rotated tokens that a site remembers as revoked. */
export const revokedSecretsMax = 32

/** Requests that a request for an epoch or a heal carries: enough to ban every member, and one about access. */
export const attachedMax: number = Math.ceil(membersMax / bannedAtOnceMax) + 1

/** Members in one etcd member list: 7 servers, plus room for a change in progress. */
export const etcdMembersMax = 16

/** Outgoing messages queued per peer. The oldest is dropped first, which is safe because all messages are retried. */
export const sendQueueMax = 256

/** Inputs queued for the core. When the queue is full, network messages are dropped, never local results. */
export const inputQueueMax = 8_192

/** Shortest time between two polls of a channel, in seconds: registries limit the rate of requests. */
export const pollSecondsMin = 5

/** Longest time between two polls of a channel, in seconds: a security fix should not wait for more than a day. */
export const pollSecondsMax = 86_400

/** Periods of a maintenance window: two for each day of the week. */
export const windowPeriodsMax = 14
/** Offsets of its time zone: enough for decades, even with four changes a year. */
export const zoneOffsetsMax = 128

/** A machine whose bootstrap is delayed for this long only joins. Of a year, this much is left after any plausible uptime. */
export const joinOnlyMs: number = 180 * 86_400_000
