/**
 * Every bound of the protocol, with its reason. Printed in docs/limits.md.
 */

/** Identities that one network may hold; beyond that, new ones are refused. The design's goal is 1000 nodes. */
export const membersMax = 4_096

/** One message on the wire. A plan for 1000 nodes with evidence is about 300 KiB. */
export const messageBytesMax: number = 2 * 1_024 * 1_024

/**
 * One piece of a release. Pieces of files are much smaller; a list of pieces this long names those of an image of several
 * gigabytes.
 */
export const chunkBytesMax: number = 2 * 1_024 * 1_024

/** Voters of one generation: more adds latency, not safety. */
export const votersMax = 7

/** Identities listed in a charter by `auto` or `voters`. */
export const charterListMax = 128

/**
 * How far a ballot's number may be above the last one that a voter promised. At one attempt a second, this takes two
 * years. A liar needs 100 million messages to use up all numbers.
 */
export const ballotLeapMax = 2 ** 26

/** Multiaddrs in one record: a machine has few links. */
export const endpointsMax = 16

/** Longest text (note, reason, message, flag of k3s) in a message, in UTF-16 units. */
export const textBytesMax = 1_024

/** Networks of a machine's own links in its facts. */
export const localNetworksMax = 32

/** SWIM claims in one message: piggybacked, so small. */
export const claimsPerMessageMax = 32

/** Records in one gossip message. */
export const recordsPerMessageMax = 64

/**
 * One record, written as JSON: `recordsPerMessageMax` of them fit into one message. An honest one has 3 KiB, or 10 KiB
 * if it lists 128 voters.
 */
export const recordBytesMax: number = 31 * 1_024

/** Certified headers in one message; a node asks for a longer chain in parts. */
export const headersPerMessageMax = 64

/** Headers kept of one peer's unfinished chain: one change of the cluster an hour for three years. */
export const headersPendingMax = 32_768

/** Assignments of one plan: every member has one. */
export const assignmentsMax: number = membersMax

/** Statements kept of each voter, team member and operator: at most one death and one silence of each node. */
export const statementsPerSignerMax: number = 2 * assignmentsMax

/** Statements kept of all others together: machines whose key moved, and voters of a plan that is not here yet. */
export const statementsOfOthersMax = 512

/** Retired nodes kept in a plan's body; beyond that, the oldest are dropped. */
export const retiredMax = 1_024

/** Statements in a plan's evidence: what a majority of the voters attests, and a member list of each. */
export const evidenceMax = 64

/** Keys that may sign orders: the operator's, and those of people who stand in. */
export const operatorsMax = 8

/** Vouchers by which machines came in: a site uses one for each delivery of machines. */
export const vouchersMax = 1_024

/**
 * Signed requests that a plan keeps as proof of its settings: one for each ban and for each change of the operator keys,
 * about 400 bytes each. Further ones are refused.
 */
export const provenRequestsMax = 2_048

/** Earlier settings that a request may replace: those in force, and those of the requests that are still pending. */
export const basesMax = 16

/** Nodes that one order bans. */
export const bannedAtOnceMax = 64

/** etcd members in a list: 7 servers and a change under way. */
export const etcdMembersMax = 16

/** Messages waiting to be sent to one peer; beyond that, the oldest is dropped (all are repeated by design). */
export const sendQueueMax = 256

/** Inputs waiting for the core; beyond that, network messages are dropped, never local results. */
export const inputQueueMax = 8_192
