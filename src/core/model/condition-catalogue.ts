// Every condition that a node can report, with all its reasons. docs/reference/conditions.md is generated from this file, and
// `draft` accepts only the types and reasons that are listed here. Texts are Markdown.

/** One row of a condition's table: reasons that share a cause and a remedy. */
export interface ConditionCase {
  readonly status: 'true' | 'false' | 'unknown'
  readonly reasons: readonly string[]
  readonly cause: string
  /** Left out: there is nothing to do. */
  readonly action?: string
}

export type ConditionType = keyof typeof conditionCatalogue

/** The reasons that a condition of this type can have. */
export type ReasonOf<Type extends ConditionType> =
  (typeof conditionCatalogue)[Type]['cases'][number]['reasons'][number]

const podsUnknown: string =
  'k3s is not ready, an earlier check fails, or [the check does not apply](../guides/availability.md#what-ready-means).'

/** In the order of `muster get conditions`. */
export const conditionCatalogue = {
  IdentityTrusted: {
    meaning: "Whether this machine is the only one that uses this node's key, and its disk is up to date.",
    cases: [
      { status: 'true', reasons: ['Trusted'], cause: 'No other machine is known to use the key.' },
      {
        status: 'false',
        reasons: ['HardwareDiffers'],
        cause:
          'The disk was moved to another machine or cloned. The node is quarantined: it does not vote or start k3s.',
        action:
          'Wait: the quarantine ends if the original machine stays offline, and a clone gets a new key if the original is online. If you know that the original is gone, run `muster identity keep --operator-key FILE`.',
      },
      {
        status: 'false',
        reasons: ['RolledBackDisk'],
        cause:
          'The disk was restored from a snapshot or backup. Other voters remember votes that it lacks, so the node no longer votes.',
        action:
          'Run `muster machine reset --level factory`. The machine leaves the cluster and joins as a new node.',
      },
    ],
  },
  AccessGranted: {
    meaning: 'Whether the cluster accepts connections from this node. Shown only when it does not.',
    cases: [
      {
        status: 'false',
        reasons: ['Banned'],
        cause: 'The operator ran `muster node ban` for this node. A ban is permanent.',
        action: 'To reuse the machine, install it again from a new ISO, which has the current token.',
      },
      {
        status: 'false',
        reasons: ['TokenRotated'],
        cause: 'The token was rotated, and this machine has only the old one.',
        action:
          'Put the output of `muster token show` on a cluster node into the configuration, and reboot. Rebuild install media that have the old token.',
      },
    ],
  },
  Departed: {
    meaning: 'Whether this node has left the cluster. Shown only after `muster node leave`.',
    cases: [
      {
        status: 'true',
        reasons: ['Retired'],
        cause: 'The node has left. Its name and address are released.',
        action: 'Stop the agent, or run `muster node leave --cancel` to rejoin.',
      },
      {
        status: 'false',
        reasons: ['Leaving'],
        cause: 'The node is still in the plan. A server stays until another node has replaced it.',
        action: 'Keep the agent running. If nothing happens, run `muster why` on a server.',
      },
      {
        status: 'false',
        reasons: ['Ending'],
        cause: 'The node is out of the plan. It is stopping k3s and deleting its cluster credentials.',
        action: 'Keep the agent running.',
      },
    ],
  },
  PeersFound: {
    meaning: 'Whether this node is connected to at least one peer.',
    cases: [
      {
        status: 'true',
        reasons: ['Connected'],
        cause: 'At least one peer is connected. In a large cluster, a node does not connect to every other.',
      },
      { status: 'true', reasons: ['Single'], cause: 'This is a single-node cluster.' },
      {
        status: 'false',
        reasons: ['NoLink'],
        cause: 'No network interface is up.',
        action: 'Check the cable, the switch port and the IP address.',
      },
      {
        status: 'false',
        reasons: ['Alone'],
        cause: 'No other node with this token has been discovered.',
        action:
          "Check that all nodes have the same token and that the firewall allows muster's port. Without multicast, list a node under `muster.peers`.",
      },
      {
        status: 'false',
        reasons: ['NoAnswer'],
        cause: 'A machine with this token was heard by multicast, but accepts no connection.',
        action:
          "Turn off client isolation on the access point or the switch, and allow muster's port in the firewalls.",
      },
      {
        status: 'false',
        reasons: ['Disconnected'],
        cause: 'Peers are known, but none is reachable.',
        action:
          "Check this machine's cable, switch port, IP address and firewall, then whether the others are powered on.",
      },
      {
        status: 'false',
        reasons: ['Refused'],
        cause: 'The cluster refuses this node.',
        action: 'See [AccessGranted](#accessgranted).',
      },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  PeersReachable: {
    meaning: 'Whether nodes that are up can connect to each other. Shown only when two cannot.',
    cases: [
      {
        status: 'false',
        reasons: ['NoPath'],
        cause:
          'Other nodes see both running, but the two have had no connection for 20 s. On each of them, the message has the addresses that were tried and the last error.',
        action:
          "Check the firewalls between them. Across NAT, one machine must be reachable for all others: forward muster's ports to it and set `muster.listen.announce`, or name a `muster relay` in the token. `muster netcheck` shows what a network allows.",
      },
    ],
  },
  RelaysConnected: {
    meaning:
      'Whether this node is connected to every relay that the token or the configuration names. Shown only if they name one.',
    cases: [
      { status: 'true', reasons: ['Connected'], cause: 'All are connected.' },
      {
        status: 'false',
        reasons: ['Failed'],
        cause: 'A relay cannot be reached, or does not serve this network. The message has the last error.',
        action:
          "Check the relay's name, that `muster relay` runs there with this network's key, and that its firewall allows the port.",
      },
      { status: 'unknown', reasons: ['Connecting'], cause: 'The first attempt is under way.' },
    ],
  },
  MembersHeard: {
    meaning: 'Whether all nodes of the cluster are reachable from this one.',
    cases: [
      { status: 'true', reasons: ['AllHeard'], cause: 'Every node is reachable.' },
      {
        status: 'false',
        reasons: ['Silent'],
        cause: 'Some nodes are powered off or cut off from the network. muster cannot tell which.',
        action:
          'Check power first, then cables, switches and firewalls. If a node is permanently gone or was reinstalled, run `muster node remove NAME --operator-key FILE`.',
      },
      {
        status: 'unknown',
        reasons: ['Alone'],
        cause: 'This node cannot reach any other, so the fault may be its own.',
        action: 'See [PeersFound](#peersfound).',
      },
      { status: 'unknown', reasons: ['NoPlan'], cause: 'The cluster is not bootstrapped yet.' },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  PeersTrusted: {
    meaning: 'Whether this node has refused any peer recently. Most refusals are forgotten after an hour.',
    cases: [
      { status: 'true', reasons: ['NoneRefused'], cause: 'No peer was refused.' },
      {
        status: 'false',
        reasons: ['ForeignNetwork'],
        cause: 'A machine on this network has a different token.',
        action: "If it should join, give it this cluster's token. Otherwise ignore it.",
      },
      {
        status: 'false',
        reasons: ['ProtocolVersion'],
        cause: 'A peer runs a version of muster that is incompatible with this one.',
        action: 'Upgrade muster on the older node.',
      },
      {
        status: 'false',
        reasons: ['NotAdmitted', 'Banned', 'TokenRotated'],
        cause: 'A machine is banned, or has a token that was rotated.',
        action: 'If it should join, give it the output of `muster token show`.',
      },
      {
        status: 'false',
        reasons: ['Garbage', 'Flood', 'Replay'],
        cause: 'A peer sent invalid, too many or replayed messages, and was disconnected.',
        action: "Read that machine's log. If it is not yours, ban it and run `muster token rotate`.",
      },
      {
        status: 'false',
        reasons: ['Clone'],
        cause: 'Two machines use the same node key, usually because a disk was cloned.',
        action:
          'See [IdentityTrusted](#identitytrusted) on both. Reset the copy with `muster machine reset --level factory --force`.',
      },
      {
        status: 'false',
        reasons: ['Equivocation'],
        cause: 'A voter cast a forged vote, or two conflicting ones. Its votes are ignored.',
        action: 'Inspect that machine: it is cloned, corrupt or compromised. If in doubt, ban it.',
      },
    ],
  },
  Admission: {
    meaning: 'Who may join, and whether any machine is waiting to be admitted.',
    cases: [
      {
        status: 'true',
        reasons: ['Open'],
        cause: 'Any machine with the token can join.',
        action: 'To restrict this, see `muster admission --help`.',
      },
      {
        status: 'true',
        reasons: ['Guarded'],
        cause: 'Only admitted machines can join, and none is pending.',
      },
      {
        status: 'false',
        reasons: ['MachinesWait'],
        cause:
          'A machine has the token, but is not admitted, was removed earlier, or has an expired or used-up voucher.',
        action:
          "Compare the fingerprint with the machine's console, then run `muster node admit FINGERPRINT --operator-key FILE`. If you do not recognise it, run `muster token rotate`.",
      },
    ],
  },
  PlanTrusted: {
    meaning:
      "Whether the newest plan passes this node's own checks. Shown only when the node has rejected a plan that a majority of the voters signed.",
    cases: [
      {
        status: 'false',
        reasons: ['OpenCluster'],
        cause:
          "The cluster admits any machine with the token, but this machine's configuration requires restricted admission.",
        action:
          "Restrict the cluster with `muster admission`, or remove `admission` and `voucher` from this machine's configuration.",
      },
      {
        status: 'false',
        reasons: ['OperatorKeyDiffers', 'PrefixDiffers', 'BootstrapDiffers', 'NotLetIn'],
        cause:
          "The cluster does not match this machine's token and configuration, or a machine that is not admitted helped to bootstrap it.",
        action:
          'Check that this machine has the right token and configuration. If it does, someone else has bootstrapped a cluster with your token: use a new one.',
      },
      {
        status: 'false',
        reasons: [
          'AccessChanged',
          'AccessForm',
          'AccessMissing',
          'AccessOrders',
          'BanUnordered',
          'Banned',
          'NoOperator',
          'NoPass',
          'PassForged',
          'PassUsed',
          'RetiredPass',
          'VoucherFull',
        ],
        cause:
          "The plan admits or bans a node, or changes the admission settings, without the operator's signature.",
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'ProvenanceChanged',
          'ProvenanceForged',
          'ProvenanceKind',
          'ProvenanceMissing',
          'RequestStale',
          'SerialUsed',
          'SpecFrozen',
          'SpecUnordered',
          'Frozen',
        ],
        cause:
          'The plan changes settings that the operator did not sign, or that cannot change after bootstrap.',
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'EpochForged',
          'FirstServerLost',
          'LostNotSorted',
          'NoSource',
          'NotActive',
          'NotGenuine',
          'OlderMachines',
          'PlanChanged',
          'RequestExceeded',
          'RequestKind',
          'SameHistory',
        ],
        cause: 'The plan restores, recovers or heals the cluster without a valid request from the operator.',
        action: 'Inspect the node that sent it: it is faulty or compromised. Ban it if it is not yours.',
      },
      {
        status: 'false',
        reasons: [
          'RolloutChanged',
          'RolloutEarly',
          'RolloutMissing',
          'RolloutOrders',
          'TurnHalted',
          'TurnOfNewServer',
          'TurnOfServers',
          'TurnOfVoters',
          'TurnPhase',
          'TurnTwice',
        ],
        cause:
          "The plan changes a rollout without the operator's signature, or reboots nodes when that is not safe.",
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'ChangeMember',
          'ChangeNotDone',
          'ChangePhase',
          'DemotedUnproven',
          'EtcdUnknown',
          'EvenControlPlane',
          'GivenUpUnproven',
          'NotAWorker',
          'OneChange',
          'RemovedUnproven',
          'ReturnUnproven',
          'RoleWithoutChange',
          'TooManyServers',
        ],
        cause: 'The plan adds or removes a server without the required evidence, or more than one at a time.',
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'Address6',
          'AddressOutside',
          'AddressReused',
          'AddressTwice',
          'AssignmentsNotSorted',
          'LanAddressMoved',
          'LanAddressOutside',
          'LanAddressTwice',
          'NameForm',
          'NameTwice',
          'NodeLost',
          'NotSticky',
          'RemovalUnordered',
          'RetiredAndAssigned',
          'RetiredServer',
          'RetiredUnknown',
          'RetiredUnproven',
          'RosterSize',
        ],
        cause:
          'The plan has invalid or duplicate node names or addresses, or removes a node without the required evidence.',
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'ActivationOnly',
          'CaHash',
          'CaHashChanged',
          'CaHashPhase',
          'GrantChanged',
          'GrantNotStalled',
          'GrantNumber',
          'GrantPhase',
          'InitialiserNotVoter',
          'NotACharter',
          'NotReady',
          'PhaseOrder',
          'TeamRoles',
          'TeamSize',
        ],
        cause: "The plan skips or repeats a bootstrap step, or changes the cluster's CA.",
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
      {
        status: 'false',
        reasons: [
          'BodyHash',
          'ClusterId',
          'EvidenceCount',
          'EvidenceForeign',
          'EvidenceForged',
          'EvidenceKind',
          'EvidenceOrder',
          'FormTooNew',
          'Generation',
          'Identity',
          'LevelLowered',
          'ParentHash',
          'VoterCount',
          'VoterNotAssigned',
          'VotersDropped',
          'VotersNotSorted',
        ],
        cause:
          'The plan is malformed, does not follow from the previous one, or has an invalid set of voters.',
        action: 'Inspect the voters: they are faulty or compromised. Ban any that are not yours.',
      },
    ],
  },
  HostnameUnique: {
    meaning: "Whether no other node has this machine's hostname.",
    cases: [
      { status: 'true', reasons: ['Unique'], cause: 'The hostname is unique.' },
      {
        status: 'false',
        reasons: ['HostnameShared'],
        cause: 'Several machines have the same hostname. Their node names get a suffix from the node ID.',
        action: 'Nothing. For shorter names, set unique hostnames before the machines join.',
      },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  SpecAgreed: {
    meaning: 'Whether all nodes have the same cluster settings in their configuration files.',
    cases: [
      { status: 'true', reasons: ['Equal'], cause: 'The settings match.' },
      {
        status: 'false',
        reasons: ['SpecDiffers'],
        cause:
          'The message lists the keys and nodes that differ. Before bootstrap, such nodes do not form a cluster together. Afterwards, the plan applies and the files are ignored.',
        action:
          'Give all nodes the same file with `muster config apply`. To change a running cluster, use `muster spec set`.',
      },
      {
        status: 'unknown',
        reasons: ['NotLetIn'],
        cause: 'This machine is not admitted yet.',
        action: 'See [Admission](#admission).',
      },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  AllUpgraded: {
    meaning: 'Whether the cluster uses the newest protocol level that this muster supports.',
    cases: [
      { status: 'true', reasons: ['HighestLevel'], cause: 'All nodes support it.' },
      {
        status: 'unknown',
        reasons: ['OlderMachines'],
        cause:
          'Some nodes run an older muster, or have not been reachable since this node started. The cluster works, without the newer features.',
        action: 'Upgrade muster on the nodes that the message lists.',
      },
      {
        status: 'false',
        reasons: ['LevelTooLow'],
        cause:
          'The cluster has not finished its upgrade to muster 0.5.0. k3s keeps running, but this node takes no requests and proposes no changes, such as replacing a server.',
        action:
          'Run muster 0.5.0 on this node again. Then upgrade the nodes that the message lists to 0.5.0, or remove them.',
      },
      { status: 'unknown', reasons: ['NoPlan'], cause: 'The cluster is not bootstrapped yet.' },
    ],
  },
  RolledOut: {
    meaning:
      'Whether all nodes run the image and configuration of the last rollout. `muster rollout status` shows each node.',
    cases: [
      { status: 'true', reasons: ['NothingOrdered'], cause: 'There is no rollout.' },
      {
        status: 'true',
        reasons: ['Done'],
        cause: 'Every online node is up to date. Offline nodes are updated when they return.',
      },
      {
        status: 'false',
        reasons: ['Halted'],
        cause: 'A node failed its health check and rolled back. No other node reboots.',
        action:
          'Roll out a fixed version, skip the node with `muster rollout resume --without NAME --operator-key FILE`, or run `muster rollout abort --operator-key FILE`.',
      },
      { status: 'unknown', reasons: ['Getting'], cause: 'Nodes are downloading the image or configuration.' },
      {
        status: 'unknown',
        reasons: ['Next', 'Restarting'],
        cause: 'A node is about to reboot, or is rebooting.',
      },
      { status: 'unknown', reasons: ['Window'], cause: 'Reboots wait for the reboot window.' },
      {
        status: 'unknown',
        reasons: ['ChannelPoll'],
        cause: 'The node that polls the channel has not checked its tag yet.',
      },
      {
        status: 'unknown',
        reasons: ['TagMovedBack'],
        cause:
          "The channel's tag has moved back to an older image. No further node reboots, and none is downgraded.",
        action:
          'Push the same image or a newer one to the tag, or run `muster rollout abort --operator-key FILE`.',
      },
      {
        status: 'unknown',
        reasons: ['Held'],
        cause:
          'The next node has the annotation `muster/hold`, or the Rollout object is suspended or names another image.',
        action:
          'End the hold in Kubernetes, or run `muster rollout resume --ignore-holds --operator-key FILE`.',
      },
      { status: 'unknown', reasons: ['Check'], cause: 'The pre-reboot check has not run yet.' },
      {
        status: 'unknown',
        reasons: ['CheckFails'],
        cause: 'The pre-reboot check fails. The message has its output.',
        action: 'Fix what the check reports. It is retried automatically.',
      },
      {
        status: 'unknown',
        reasons: ['Paused', 'Stopped'],
        cause: 'The operator paused the rollout.',
        action: 'Run `muster rollout resume --operator-key FILE`.',
      },
      {
        status: 'unknown',
        reasons: ['NotActive', 'ServersChange'],
        cause: 'The cluster is still bootstrapping, or a server is being added or removed.',
        action: 'Wait. If nothing happens, run `muster why` on a server.',
      },
      {
        status: 'unknown',
        reasons: ['Servers'],
        cause: "A server is not ready, so rebooting another would put etcd's quorum at risk.",
        action: 'Run `muster why` on the server that the message names.',
      },
      {
        status: 'unknown',
        reasons: ['Voters'],
        cause: 'Voters are offline, and the others would lose quorum if one more rebooted.',
        action: 'Bring the offline voters back.',
      },
      {
        status: 'unknown',
        reasons: ['TurnUnused'],
        cause:
          'A node could not reboot when it was next: it could not reach the voters, another server was not ready, or its clock was outside the reboot window.',
        action: 'It retries with backoff. If this repeats, check its network and clock.',
      },
      {
        status: 'unknown',
        reasons: ['NotBack'],
        cause: 'A node rebooted and did not come back.',
        action:
          'Check its console. To continue without it, run `muster rollout resume --without NAME --operator-key FILE` for a worker, or `muster node remove NAME --operator-key FILE` for a server.',
      },
      {
        status: 'unknown',
        reasons: ['ServerMissing', 'ServerCannot'],
        cause: 'A server is offline, or cannot install the update. Workers reboot only after all servers.',
        action: 'Fix that server, or run `muster rollout resume --without NAME --operator-key FILE`.',
      },
      {
        status: 'unknown',
        reasons: ['SomeCannot'],
        cause:
          'The rollout is finished, but some nodes could not install the update, for example because a disk is full or the signature is not trusted.',
        action: 'Fix what the message reports on those nodes.',
      },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  BootstrapAgreed: {
    meaning: 'Whether all nodes have the same `bootstrap` setting.',
    cases: [
      { status: 'true', reasons: ['Equal'], cause: 'The settings match.' },
      {
        status: 'true',
        reasons: ['Settled'],
        cause: 'They differ, but the cluster is already bootstrapped.',
      },
      {
        status: 'false',
        reasons: ['BootstrapDiffers'],
        cause: 'The settings differ. Only nodes with the same setting vote together.',
        action: 'Set the same `bootstrap` on all nodes, preferably in the token.',
      },
      {
        status: 'unknown',
        reasons: ['NotLetIn'],
        cause: 'This machine is not admitted yet.',
        action: 'See [Admission](#admission).',
      },
    ],
  },
  Chartered: {
    meaning:
      'Whether the cluster is bootstrapped: the nodes have agreed on an initial plan. If a voter rejects the proposed plan, the reason is one of [PlanTrusted](#plantrusted).',
    cases: [
      { status: 'true', reasons: ['Certified'], cause: "This node has the cluster's plan." },
      {
        status: 'false',
        reasons: ['Waiting'],
        cause: 'Too few nodes are here, they are still voting, or the cluster has not admitted this machine.',
        action: 'Run `muster why` to see which nodes are missing.',
      },
      {
        status: 'false',
        reasons: ['Bet'],
        cause:
          'Bootstrap is `auto` and has not finished. Groups of nodes that cannot reach each other could bootstrap two clusters.',
        action: 'To rule that out, set `expect: N` on all nodes or in the token.',
      },
      {
        status: 'false',
        reasons: ['TooManyIdentities'],
        cause:
          'At least twice as many nodes have this token as the bootstrap needs, so two clusters could form. Reinstalled machines count again.',
        action:
          'Correct `expect` on all machines, or create a new token if the number is part of it. Or reset the machines that remember earlier attempts.',
      },
      {
        status: 'false',
        reasons: ['TooManyForAuto', 'TooFew'],
        cause: 'There are too many or too few nodes for `auto`.',
        action: 'Set `expect` to the number of nodes, on all of them.',
      },
      {
        status: 'false',
        reasons: ['NotInstalled'],
        cause: 'The machine runs from install media, and does not vote.',
        action: 'Install it.',
      },
      {
        status: 'false',
        reasons: ['NotAVoter'],
        cause: 'The node is not listed under `bootstrap.voters`.',
        action: 'Nothing. It joins once those nodes have bootstrapped the cluster.',
      },
      {
        status: 'false',
        reasons: ['NotLetIn'],
        cause: 'A node is not admitted, or its voucher is expired or used up.',
        action: 'Check its clock. Then run `muster node admit`, or put a new voucher into the configuration.',
      },
      {
        status: 'false',
        reasons: ['Banned', 'TokenRotated'],
        cause: 'An existing cluster refuses this machine.',
        action: 'See [AccessGranted](#accessgranted).',
      },
      {
        status: 'false',
        reasons: ['BootstrapDiffers', 'SpecDiffers', 'OperatorKeyDiffers'],
        cause: 'A voter has a different configuration or operator key.',
        action: 'Give all machines the same configuration and token.',
      },
      {
        status: 'false',
        reasons: ['AddressOverlap', 'AddressPoolFull'],
        cause: "The cluster's networks overlap a local network, or the overlay prefix is too small.",
        action: 'See [AddressFree](#addressfree).',
      },
      {
        status: 'false',
        reasons: ['OlderMachines'],
        cause: 'A node runs a muster older than 0.5.0, or a new image that has not passed its health check.',
        action: 'Upgrade muster on that node, or wait for the health check.',
      },
      {
        status: 'false',
        reasons: ['PlanHeard'],
        cause: 'A voter knows of an existing cluster with this token.',
        action: 'Wait: the nodes join it. If they do not, check that its voters are reachable.',
      },
      {
        status: 'false',
        reasons: ['RolledBackDisk'],
        cause: "A voter's disk was restored to an older state.",
        action: 'See [IdentityTrusted](#identitytrusted) on that node.',
      },
      {
        status: 'false',
        reasons: [
          'NoVoters',
          'VotingNotEnabled',
          'VoteCheckPending',
          'ViewNotInList',
          'WithoutNotOrdered',
          'HigherPromise',
          'OtherParent',
        ],
        cause: 'A voter is not ready to vote yet, or another node is proposing at the same time.',
        action: 'Nothing. muster retries automatically.',
      },
      {
        status: 'false',
        reasons: ['BadTerms', 'BallotLeaps', 'BallotReused', 'NotTheProposer'],
        cause: 'A voter received an invalid proposal.',
        action: "If this persists, read the proposer's log: the node is faulty, or not yours.",
      },
    ],
  },
  NoFork: {
    meaning: 'Whether only one cluster uses this token.',
    cases: [
      { status: 'true', reasons: ['OneCluster'], cause: 'No other cluster is known.' },
      {
        status: 'false',
        reasons: ['TwoClusters'],
        cause: 'Two groups of nodes bootstrapped separately, for example with `auto` on a split network.',
        action:
          'Choose the side to keep, and run `muster heal` there: see [Recovery](../guides/recovery.md#the-site-runs-as-two-clusters).',
      },
      {
        status: 'false',
        reasons: ['TwoEpochs'],
        cause: 'Nodes that `muster recover` declared lost were only cut off, and kept serving.',
        action:
          'Choose the side to keep, and run `muster heal` there: see [Recovery](../guides/recovery.md#the-site-runs-as-two-clusters).',
      },
    ],
  },
  AddressFree: {
    meaning:
      "Whether this node has an overlay address, and the cluster's networks do not overlap its local ones.",
    cases: [
      {
        status: 'true',
        reasons: ['Assigned'],
        cause: 'The node has its overlay addresses. They never change.',
      },
      {
        status: 'false',
        reasons: ['AddressOverlap'],
        cause:
          'The overlay, pod or service network overlaps a local network, or the overlay overlaps one of the other two.',
        action:
          'Before bootstrap, change `muster.addresses.ipv4`, `muster.k3s.cluster_cidr` or `muster.k3s.service_cidr` on all nodes. Afterwards, renumber the local network.',
      },
      {
        status: 'false',
        reasons: ['RouteConflict'],
        cause: "A route or routing rule, usually a VPN's, diverts packets for the overlay, pods or Services.",
        action:
          'Exclude these networks from the VPN. Against a routing table of its own, `ip rule add priority 100 to NETWORK lookup main` helps until the next boot.',
      },
      {
        status: 'false',
        reasons: ['AddressPoolFull'],
        cause: 'The overlay prefix has too few addresses for all nodes.',
        action: 'Set a larger `addresses.ipv4` on all nodes.',
      },
      { status: 'unknown', reasons: ['NotAssigned'], cause: 'The node is not in a plan yet.' },
    ],
  },
  AddressUnique: {
    meaning: 'Whether the nodes on one network have different IP addresses. Shown only when two do not.',
    cases: [
      {
        status: 'false',
        reasons: ['Duplicate'],
        cause:
          'Two running nodes on one link have the same IPv4 address, so others reach either of them by chance.',
        action: 'Give one of them another address: correct its static address, or the DHCP reservations.',
      },
    ],
  },
  PodNetworkFree: {
    meaning:
      'Whether the pod network has a share left for more nodes. Shown only when it runs short, also before bootstrap.',
    cases: [
      {
        status: 'false',
        reasons: ['NearlyFull', 'Exhausted'],
        cause:
          'Each node needs a /24 of the pod network, so the default /16 ends at 256 nodes. Further nodes join, but cannot run pods.',
        action:
          'Before bootstrap, set a larger `muster.k3s.cluster_cidr`. Afterwards it cannot be changed: remove nodes that are gone.',
      },
    ],
  },
  VotersQuorum: {
    meaning:
      "Whether a majority of the voters is reachable. Voters are the nodes, at most seven, that decide changes to the cluster's plan.",
    cases: [
      { status: 'true', reasons: ['AllAlive'], cause: 'All voters are reachable.' },
      {
        status: 'true',
        reasons: ['Majority'],
        cause: 'Some voters are unreachable, but a majority is left.',
        action: 'See [MembersHeard](#membersheard).',
      },
      {
        status: 'false',
        reasons: ['NoMajority'],
        cause:
          'Too many voters are unreachable or banned. k3s keeps running, but muster cannot add, remove or replace nodes.',
        action:
          'Restore power or the network, and do not remove or reset any node. If the majority is permanently lost, run `muster recover`: see [Recovery](../guides/recovery.md).',
      },
      { status: 'unknown', reasons: ['NoPlan'], cause: 'The cluster is not bootstrapped yet.' },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  ServersTogether: {
    meaning:
      'Whether servers and voters reach each other without a relay. Shown only in a cluster with nodes behind NAT or relays.',
    cases: [
      { status: 'true', reasons: ['Direct'], cause: 'None of them needs a relay to reach another.' },
      {
        status: 'true',
        reasons: ['RemoteWorkers'],
        cause:
          'There are fewer servers than the spec asks for, because the other nodes are on other networks.',
        action:
          "Add nodes to the servers' network, or set `muster.stretch: true` on nodes that may be servers elsewhere.",
      },
      {
        status: 'false',
        reasons: ['Relayed'],
        cause:
          'Two servers or voters have lost their direct connection. They keep their roles, and depend on the relay.',
        action: 'Check the firewalls and forwarded ports between them with `muster netcheck`.',
      },
    ],
  },
  ClusterActive: {
    meaning: 'Whether the k3s cluster has been created and accepts all its nodes.',
    cases: [
      { status: 'true', reasons: ['Active'], cause: 'The initial servers are ready.' },
      {
        status: 'false',
        reasons: ['NotGranted'],
        cause: 'The first server has not been chosen yet.',
        action: 'Check that a reachable voter has a k3s binary and is allowed the control-plane role.',
      },
      {
        status: 'false',
        reasons: ['Initialising'],
        cause: 'The first server is creating the cluster.',
        action:
          'Wait, or run `muster why` on it. If it makes no progress for `init_timeout`, another node takes over.',
      },
      { status: 'unknown', reasons: ['NoPlan'], cause: 'The cluster is not bootstrapped yet.' },
    ],
  },
  OverlayReady: {
    meaning: 'Whether the encrypted overlay network between the nodes is up.',
    cases: [
      { status: 'true', reasons: ['Up'], cause: 'The overlay device has its address.' },
      {
        status: 'false',
        reasons: ['Silent'],
        cause: 'A peer is connected, but none of its overlay traffic arrives: UDP is being dropped.',
        action:
          'Allow the UDP port that the hint names in both directions, and all incoming traffic on `muster0`.',
      },
      {
        status: 'false',
        reasons: ['NoPath'],
        cause:
          'Other nodes see a peer running, but this node has neither a connection to it nor its overlay traffic.',
        action: 'Allow the UDP port that the hint names. Across NAT, see [PeersReachable](#peersreachable).',
      },
      {
        status: 'false',
        reasons: ['Down'],
        cause: 'The overlay device is still being set up, or cannot be created.',
        action: 'Give the agent `/dev/net/tun` and `CAP_NET_ADMIN`.',
      },
      {
        status: 'unknown',
        reasons: ['NotStarted', 'NoAddress'],
        cause: 'The overlay starts once the node has an address.',
      },
    ],
  },
  K3sInstalled: {
    meaning: 'Whether this machine has a working k3s binary.',
    cases: [
      { status: 'true', reasons: ['Installed'], cause: 'k3s is installed.' },
      {
        status: 'false',
        reasons: ['Missing'],
        cause: 'There is no k3s binary, or it does not run.',
        action:
          'Install k3s as `/usr/local/bin/k3s`, set `muster.k3s.path`, or boot an image that includes it.',
      },
      {
        status: 'false',
        reasons: ['SwitchedOff'],
        cause: '`muster.k3s.enabled` is `false`.',
        action: 'Remove the key to run k3s on this machine.',
      },
      { status: 'unknown', reasons: ['NotObserved'], cause: 'The agent has just started.' },
    ],
  },
  K3sDiskSpace: {
    meaning: 'Whether the file system with the k3s data has free space.',
    cases: [
      { status: 'true', reasons: ['Enough'], cause: 'It is not full.' },
      {
        status: 'false',
        reasons: ['DiskFull', 'NoInodes'],
        cause: 'It is almost out of space or inodes. The kubelet evicts pods, and etcd may crash.',
        action: 'Delete unused images (`k3s crictl rmi --prune`), old etcd snapshots, or data in volumes.',
      },
      { status: 'unknown', reasons: ['NotObserved'], cause: 'The agent has just started.' },
    ],
  },
  EtcdQuorum: {
    meaning: 'Whether etcd has quorum, as far as this node can tell. Without it, the Kubernetes API is down.',
    cases: [
      { status: 'true', reasons: ['Listed'], cause: 'etcd on this server is responding.' },
      { status: 'true', reasons: ['ServersAlive'], cause: 'A majority of the servers is reachable.' },
      {
        status: 'false',
        reasons: ['NoQuorum'],
        cause: 'A majority of the servers is unreachable.',
        action:
          'Restore power or the network, and do not remove or reset any node. If the majority is permanently lost, run `muster recover`: see [Recovery](../guides/recovery.md).',
      },
      { status: 'unknown', reasons: ['NotActive'], cause: 'The k3s cluster has not been created yet.' },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  EtcdWritable: {
    meaning: 'Whether etcd is free of alarms. An alarm blocks writes in the whole cluster.',
    cases: [
      { status: 'true', reasons: ['NoAlarm'], cause: 'etcd has no alarms.' },
      {
        status: 'false',
        reasons: ['NoSpace'],
        cause: "A member's database has reached its quota.",
        action:
          'Run `systemctl restart k3s` on that server, which defragments it and clears the alarm. If it returns, raise `quota-backend-bytes` with `--etcd-arg`.',
      },
      {
        status: 'false',
        reasons: ['Corrupt'],
        cause: "A member's data differs from that of the others.",
        action:
          'Copy the etcd snapshots off the servers first. Then replace that server and run `etcdctl alarm disarm`.',
      },
      {
        status: 'unknown',
        reasons: ['NotObserved'],
        cause: 'This node is a worker, or etcd has no quorum.',
        action: 'Check the condition on a server.',
      },
    ],
  },
  EtcdRedundant: {
    meaning: 'Whether etcd keeps its quorum if one more server fails.',
    cases: [
      { status: 'true', reasons: ['Spare'], cause: 'At least one server can fail.' },
      {
        status: 'false',
        reasons: ['NoSpare'],
        cause: 'Servers are down or not ready, and etcd loses quorum if one more fails.',
        action:
          'Bring them back. After `dead_after`, a worker is promoted in place of an unreachable server; add a node if there is none.',
      },
      {
        status: 'false',
        reasons: ['TwoServers'],
        cause: 'Only two servers are left, for example after a ban. etcd loses quorum if either fails.',
        action: 'Add a node that can be a server. It is promoted automatically.',
      },
      {
        status: 'unknown',
        reasons: ['FewServers'],
        cause: 'The control plane is too small to tolerate a failure.',
        action: 'For high availability, run at least three nodes and ask for three servers.',
      },
      {
        status: 'unknown',
        reasons: ['NotActive', 'NoQuorum'],
        cause: 'etcd is not running or has no quorum.',
        action: 'See [EtcdQuorum](#etcdquorum).',
      },
      {
        status: 'unknown',
        reasons: ['NotAMember'],
        cause: 'This node has left the cluster, or is not admitted.',
      },
    ],
  },
  K3sReady: {
    meaning: 'Whether k3s on this node is running and ready.',
    cases: [
      { status: 'true', reasons: ['Ready'], cause: 'k3s is ready.' },
      {
        status: 'false',
        reasons: ['NotStarted', 'Starting'],
        cause: 'k3s has not been started yet, or is starting.',
        action: 'If this takes more than a few minutes, see `journalctl -u k3s` (`k3s-agent` on a worker).',
      },
      {
        status: 'false',
        reasons: ['CrashLooping', 'Failed'],
        cause: 'k3s keeps exiting, or its unit has failed. It is restarted automatically.',
        action: 'See `journalctl -u k3s` (`k3s-agent` on a worker).',
      },
      {
        status: 'false',
        reasons: ['Hung'],
        cause:
          'k3s, a part of it or its disk does not respond. muster restarts k3s, and replaces a server that stays hung.',
        action:
          'See `journalctl -u k3s` (`k3s-agent` on a worker), and `journalctl -k` for disk or memory errors.',
      },
      {
        status: 'false',
        reasons: ['StepFailed'],
        cause:
          'muster could not configure, start or stop k3s. It retries with backoff, up to five minutes apart.',
        action: 'Fix what the message reports.',
      },
      {
        status: 'false',
        reasons: ['ForeignConfiguration'],
        cause: "Another k3s configuration file sets a key that conflicts with muster's.",
        action: 'Remove the key from the file that the message names.',
      },
      {
        status: 'false',
        reasons: ['ForeignData'],
        cause:
          'The machine has k3s data from another cluster or bootstrap attempt. muster does not touch it.',
        action: 'Back up what you need from `/var/lib/rancher/k3s`, then move the directory away.',
      },
      {
        status: 'false',
        reasons: ['CaMismatch'],
        cause:
          "The CA on this machine is not the cluster's: it has files of another cluster, or `k3s certificate rotate-ca` was run, which muster does not support.",
        action: 'Run `muster status` on the servers to see which cluster they belong to.',
      },
      {
        status: 'false',
        reasons: ['DataUnreachable'],
        cause: '`/persist` could not be mounted at boot.',
        action:
          'Repair `/dev/disk/by-partlabel/muster-persistent` and reboot: with `xfs_repair` if `lsblk -f` shows xfs, and with `e2fsck -y` if it shows ext4. On an encrypted disk, the device is `/dev/mapper/muster-persistent`.',
      },
      {
        status: 'false',
        reasons: ['DataDiskUnavailable'],
        cause:
          'A disk of `install.data_disks` or `/etc/fstab` is missing, cannot be selected, or cannot be mounted.',
        action: 'Run `muster machine disks`. k3s starts when the disk is mounted.',
      },
      {
        status: 'false',
        reasons: ['EtcdDataLost'],
        cause: 'etcd lists this server as a member, but its data is gone.',
        action: 'Nothing, if etcd has quorum: the old member is removed and the node rejoins.',
      },
      {
        status: 'false',
        reasons: ['InitialiserLostData'],
        cause: 'The first server lost its data during bootstrap.',
        action: 'Nothing. The voters choose another first server.',
      },
      {
        status: 'false',
        reasons: ['MemberRemoved'],
        cause: 'The server was removed from etcd, for example by `kubectl delete node`.',
        action: 'Nothing. It moves its data to a backup and rejoins.',
      },
      {
        status: 'false',
        reasons: ['NodePasswordRejected'],
        cause: 'Kubernetes has a Node of this name from another machine or an earlier installation.',
        action: 'muster deletes the old Node automatically. If it does not, run `kubectl delete node NAME`.',
      },
      {
        status: 'false',
        reasons: ['Replaced'],
        cause: 'This node also runs on another machine, which has a newer disk.',
        action:
          'To join as a new node, run `systemctl stop muster`, then `muster machine reset --level factory --force --reboot`.',
      },
      {
        status: 'false',
        reasons: ['K3sMissing', 'K3sOff'],
        cause: 'k3s is not installed, or is disabled.',
        action: 'See [K3sInstalled](#k3sinstalled).',
      },
      {
        status: 'unknown',
        reasons: ['NotObserved', 'NoRole'],
        cause: 'The agent has just started, or the node has no role yet.',
      },
    ],
  },
  PodsStart: {
    meaning: 'Whether this node can start a pod. It is not ready while this is false.',
    cases: [
      {
        status: 'true',
        reasons: ['Working'],
        cause: 'The probe pod has started since the last boot, and is running.',
      },
      {
        status: 'false',
        reasons: ['Starting', 'Failing'],
        cause: 'The Node is not ready, or the probe pod is not running.',
        action:
          'See `kubectl -n kube-system describe pod muster-probe-NODE`. Without internet access, build the OS image with `--airgap`.',
      },
      { status: 'unknown', reasons: ['NotObserved', 'NotChecked', 'NoPodNetwork'], cause: podsUnknown },
    ],
  },
  ServicesReachable: {
    meaning: 'Whether a pod on this node can reach a Service. The node is not ready while this is false.',
    cases: [
      {
        status: 'true',
        reasons: ['Working'],
        cause: 'The probe pod can connect to the Service `kubernetes`.',
      },
      {
        status: 'false',
        reasons: ['Starting', 'Failing'],
        cause: 'kube-proxy has not set up its rules, or a firewall or network policy drops the packets.',
        action: 'See the log of k3s, and allow the pod and service networks in the firewall.',
      },
      { status: 'unknown', reasons: ['NotObserved', 'NotChecked', 'NoPodNetwork'], cause: podsUnknown },
    ],
  },
  DnsResolves: {
    meaning:
      'Whether a pod on this node can resolve cluster names. The node is not ready while this is false.',
    cases: [
      { status: 'true', reasons: ['Working'], cause: 'The cluster DNS answers the probe pod.' },
      {
        status: 'false',
        reasons: ['Starting', 'Failing'],
        cause: 'No CoreDNS pod is ready, or this node cannot reach one.',
        action: 'See `kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide`, and their logs.',
      },
      { status: 'unknown', reasons: ['NotObserved', 'NotChecked', 'NoPodNetwork'], cause: podsUnknown },
    ],
  },
  UpstreamDnsUsable: {
    meaning: 'Whether CoreDNS on this node has a name server for names outside the cluster.',
    cases: [
      { status: 'true', reasons: ['Usable'], cause: 'It has one. Whether that answers is not checked.' },
      {
        status: 'false',
        reasons: ['NoNameServer'],
        cause: 'The machine has none [that pods can use](../guides/machine.md#name-servers).',
        action: 'Provide one by DHCP, or with `DNS=` in a network file.',
      },
      {
        status: 'false',
        reasons: ['Loop'],
        cause: 'Your `resolv-conf` names a loopback address or the cluster DNS, so CoreDNS exits.',
        action: 'Remove that setting, or list other servers in its file.',
      },
      {
        status: 'unknown',
        reasons: ['NotObserved', 'Offline'],
        cause:
          'k3s is not ready or was started by an older muster, or the machine has neither a gateway nor a name server.',
      },
    ],
  },
  StateWritable: {
    meaning: 'Whether the agent can write its state directory.',
    cases: [
      {
        status: 'true',
        reasons: ['Written'],
        cause: 'The last write succeeded. An idle node tries one every 20 seconds.',
      },
      {
        status: 'false',
        reasons: ['CannotWrite'],
        cause:
          'The disk is full, read-only or hangs. Until it can write again, the node sends nothing and is not ready, and its other conditions may be outdated.',
        action: 'Free some space or repair the disk.',
      },
    ],
  },
  ClockAgreed: {
    meaning: "Whether this machine's clock is within five seconds of the time that the nodes agree on.",
    cases: [
      { status: 'true', reasons: ['Agreed'], cause: 'The clock agrees with the other nodes.' },
      {
        status: 'true',
        reasons: ['Estimated'],
        cause:
          'No server has NTP or a clock battery. The cluster continues from the last known time, which is behind the real one.',
        action: 'To get the real date, run `date -s` on one server, or give the servers NTP.',
      },
      {
        status: 'false',
        reasons: ['SettingDisabled'],
        cause: 'The clock differs, and muster is not allowed to set it.',
        action: 'Set up NTP on this machine, or set `muster.set_clock: true`.',
      },
      {
        status: 'false',
        reasons: ['CannotSet'],
        cause: 'The clock differs, and setting it failed.',
        action: 'Set up NTP on this machine, or give the agent the capability `CAP_SYS_TIME`.',
      },
      {
        status: 'false',
        reasons: ['NtpDiffers'],
        cause:
          'NTP has synchronised this clock, so muster does not set it, but the servers have another time.',
        action: 'Give all nodes the same NTP servers.',
      },
      {
        status: 'false',
        reasons: ['RecentlySet'],
        cause: 'A person or another program has just set the clock. muster sets it back after two minutes.',
        action: 'To keep the new time, set it on most servers within those two minutes.',
      },
      {
        status: 'false',
        reasons: ['Unconfirmed'],
        cause: 'The clock differs, but too few nodes have reported theirs to decide which is right.',
        action: 'Start the other servers, or upgrade them. If this clock is wrong, set it with `date -s`.',
      },
      {
        status: 'false',
        reasons: ['Implausible'],
        cause: "Every server's clock is before the build of muster, or more than 20 years after it.",
        action: 'Set the time on the servers with `date -s`, or give them NTP.',
      },
      {
        status: 'unknown',
        reasons: ['NotCompared'],
        cause:
          'There is no plan yet, the clock has just been set, or too few voters have reported their clocks.',
      },
    ],
  },
  CertificatesValid: {
    meaning: "Whether the certificates of k3s on this machine are valid by this machine's clock.",
    cases: [
      { status: 'true', reasons: ['Valid'], cause: 'All are valid, and the CAs last for more than a year.' },
      {
        status: 'false',
        reasons: ['NotYetValid', 'Expired'],
        cause: 'A certificate was made while a clock was ahead, or has expired.',
        action:
          'If `ClockAgreed` is false, correct the clock. muster then replaces the certificate automatically.',
      },
      {
        status: 'false',
        reasons: ['ClockJumped'],
        cause:
          'The clock went back by more than an hour, or forward by more than a day, since k3s started. The service account tokens of pods may be invalid.',
        action: 'Wait: muster restarts k3s and its pods, one node at a time.',
      },
      {
        status: 'false',
        reasons: ['CaExpiring'],
        cause: 'A CA expires within a year. Those of clusters bootstrapped before 0.3.0 last ten years.',
        action: 'Replace the CAs with `muster rekey`.',
      },
      {
        status: 'false',
        reasons: ['CaInvalid'],
        cause: 'A CA has expired, or is not valid yet.',
        action: 'Check the clock. If it is right, replace the CAs with `muster rekey`.',
      },
      { status: 'unknown', reasons: ['NoCertificates'], cause: 'k3s has not run on this machine yet.' },
    ],
  },
  SiteAddress: {
    meaning:
      'Whether this node can hold the [address of the applications](../guides/address.md). Shown only if `muster.address` is set; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Here', 'Standby'],
        cause: 'This node holds the address, or would take it over.',
      },
      { status: 'true', reasons: ['OtherNetwork'], cause: 'Only other nodes are in its subnet.' },
      {
        status: 'false',
        reasons: ['NoInterface'],
        cause: "No network interface of this node is in the address's subnet.",
        action: "Choose an address in the nodes' subnet, or set `muster.address_interface`.",
      },
      {
        status: 'false',
        reasons: ['AddressTaken', 'AddressInUse'],
        cause:
          "The address is this node's own, or another device uses it. Meanwhile the site's names lead to a node.",
        action: 'Choose a free address outside the DHCP range.',
      },
      {
        status: 'false',
        reasons: ['VrrpIdInUse'],
        cause: 'Another VRRP group on this network uses the same ID.',
        action: 'Set `muster.address_vrrp_id` to a free ID.',
      },
      {
        status: 'false',
        reasons: ['KeepalivedMissing', 'KeepalivedFailed', 'NotRoot'],
        cause: 'keepalived cannot run.',
        action: 'Install it, read its log, or run the agent as root, as the hint says.',
      },
    ],
  },
  NamesPublished: {
    meaning:
      "Whether the site's [`.local` names](../guides/address.md) lead to it. Shown once there is an Ingress or a LoadBalancer Service; it never affects readiness.",
    cases: [
      { status: 'true', reasons: ['Published'], cause: 'This node, or another one, answers for them.' },
      {
        status: 'false',
        reasons: ['NameTaken'],
        cause:
          'Another device or site answers for a name. This site takes it about 100 s after that has stopped.',
        action: "Change `muster.mdns_name` or the Ingress's host, or rename the other one.",
      },
      {
        status: 'false',
        reasons: ['MdnsFailed'],
        cause: 'The agent cannot listen for mDNS, usually because another program does not share the port.',
        action: 'Free UDP port 5353, or set `muster.mdns_name: none`.',
      },
      { status: 'unknown', reasons: ['Probing'], cause: 'The node is checking that the names are free.' },
    ],
  },
  ApiAddress: {
    meaning:
      'Whether a server holds the virtual IP of the Kubernetes API. Shown only if `muster.k3s.api_address` is set.',
    cases: [
      {
        status: 'true',
        reasons: ['Here', 'Elsewhere'],
        cause: 'This server, or another one, holds the address.',
      },
      {
        status: 'false',
        reasons: ['Nowhere'],
        cause:
          'No server holds the address, or this node cannot reach it. A server holds it only while its API responds.',
        action: 'Run `muster get conditions` on the servers.',
      },
      {
        status: 'false',
        reasons: ['NotInCertificate'],
        cause: "The API server's certificate does not include the address, so clients reject it.",
        action: 'Add the address to `k3s.tlsSan` with `muster spec set`. The hint has the command.',
      },
      {
        status: 'false',
        reasons: ['NoInterface'],
        cause: "No network interface of this server is in the address's network.",
        action: "Choose an address in the servers' network, or set `muster.k3s.api_interface`.",
      },
      {
        status: 'false',
        reasons: ['AddressTaken', 'AddressInUse'],
        cause: "The address is this server's own, or a device outside the cluster uses it.",
        action: 'Choose a free address outside the DHCP range, the same on all nodes.',
      },
      {
        status: 'false',
        reasons: ['VrrpIdInUse'],
        cause: 'Another VRRP group on this network uses the same ID.',
        action: 'Set `muster.k3s.api_vrrp_id` to a free ID, the same on all nodes.',
      },
      {
        status: 'false',
        reasons: ['KeepalivedMissing'],
        cause: 'keepalived is not installed.',
        action: 'Install it, for example with `apt install keepalived`.',
      },
      {
        status: 'false',
        reasons: ['KeepalivedFailed'],
        cause: 'keepalived does not start, or has exited.',
        action: 'Read its log. The hint has the command.',
      },
      {
        status: 'false',
        reasons: ['NotRoot'],
        cause: 'The agent does not run as root.',
        action: 'Run the agent, or its lab, as root.',
      },
      { status: 'unknown', reasons: ['Waiting'], cause: 'The k3s cluster has not been created yet.' },
    ],
  },
  BackedUp: {
    meaning:
      'Whether the cluster has a recent [backup](../guides/backups.md) that survives the loss of any one machine. Persistent volumes are not in it. Shown once the cluster is active; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['BackupCurrent'],
        cause: "The message has the latest backup's age, its copies and the last trial restore.",
      },
      {
        status: 'false',
        reasons: ['NoBackup', 'BackupOverdue'],
        cause:
          'A backup has been due for ten minutes. etcd may have no quorum, or the disks of the servers are almost full.',
        action: 'Fix what the message names. `muster backup create FILE` on a server retries immediately.',
      },
      {
        status: 'false',
        reasons: ['TooFewCopies'],
        cause: 'For ten minutes, other nodes have not copied the latest backup.',
        action: 'Keep more than 10 % of the disk under `/var/lib/rancher` free.',
      },
      {
        status: 'false',
        reasons: ['TrialFailed'],
        cause: 'A server could not restore its own backup on trial. It retries after six hours.',
        action: 'Read the log of the servers, and check a backup with `muster backup verify`.',
      },
      {
        status: 'false',
        reasons: ['OffsiteFailed'],
        cause: 'The copy to the configured directory or S3 bucket failed. The server retries with backoff.',
        action: 'Check `muster.backup` in the configuration, and that the servers can write there.',
      },
      {
        status: 'false',
        reasons: ['OnlyCopy'],
        cause:
          'The backup would be lost with one machine. No second node has it, no off-site target is on another machine, and no operator has saved one within a week.',
        action: 'Run `muster backup create site.age` on your computer, or add a node or an off-site target.',
      },
      { status: 'unknown', reasons: ['FirstPending'], cause: 'The first backup has not been taken yet.' },
      {
        status: 'unknown',
        reasons: ['NoOperatorKey'],
        cause: 'The token has no operator key, so there is no key to encrypt backups to.',
        action: 'Use `k3s etcd-snapshot` on a server.',
      },
    ],
  },
  DiskEncrypted: {
    meaning:
      "Whether this machine's disk is [encrypted](../guides/secure-boot.md), unlocks unattended, and has its recovery key on other nodes. The message also has the state of Secure Boot and the TPM. Shown only on the muster OS; it never affects readiness.",
    cases: [
      {
        status: 'true',
        reasons: ['Sealed'],
        cause: 'The TPM unlocks the disk. The message says how many other nodes keep the recovery key.',
      },
      {
        status: 'false',
        reasons: ['NotEncrypted'],
        cause: 'The configuration asks for encryption, but this machine was installed without it.',
        action: '[Reinstall the machine](../guides/secure-boot.md#encrypt-an-existing-site).',
      },
      {
        status: 'false',
        reasons: ['NotSealed'],
        cause: 'The disk was unlocked with its recovery key, and will need it again at the next boot.',
        action: "Enable the TPM and Secure Boot with the site's keys in the firmware.",
      },
      {
        status: 'false',
        reasons: ['RecoveryKeyNotKept'],
        cause:
          'For five minutes, the recovery key could not be sealed to the current operator keys, or no other node has confirmed that it keeps it.',
        action: 'Fix what the message names.',
      },
      {
        status: 'unknown',
        reasons: ['NotRequested'],
        cause: 'The configuration does not ask for encryption.',
      },
    ],
  },
  VolumesProtected: {
    meaning:
      'Whether every [local volume](../guides/volumes.md) has a recent backup that survives the loss of any one machine, and room to grow. Shown only if there are any; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Protected'],
        cause: 'Every backup has a copy on another machine, and none has failed or is overdue.',
      },
      {
        status: 'false',
        reasons: ['VolumesUnprotected'],
        cause: 'A backup or its copy has failed or is overdue, or a claim has an invalid annotation.',
        action: 'Follow the hint, then run `muster volume backup`.',
      },
      {
        status: 'false',
        reasons: ['OnlyCopy'],
        cause:
          "The site has one machine and no off-site target on another, and no operator has saved the volumes' backups within a week.",
        action: 'Run `muster backup create site.age` on your computer, or add a node or an off-site target.',
      },
      {
        status: 'unknown',
        reasons: ['Pending'],
        cause:
          'A volume is new or is moving, or its node is gone, and no recent backup of it is on another machine.',
      },
      {
        status: 'false',
        reasons: ['VolumeDiskFilling'],
        cause: "A volume's disk is more than 85% full.",
        action:
          'Free some space. Or run `muster volume move`, which stops the pods for the whole copy if no backup fits.',
      },
      {
        status: 'unknown',
        reasons: ['Off'],
        cause:
          'The site has not turned volume backups on, lacks restic or an operator key, or has volumes of another kind. Or annotations turn off the backups of all volumes.',
        action: 'Set `muster.volumes.backup: true`, and install restic.',
      },
    ],
  },
  VolumesAvailable: {
    meaning:
      'Whether every [local volume](volumes.md#states) has its node and its data. Shown only if there are any; it never affects readiness.',
    cases: [
      { status: 'true', reasons: ['Available'], cause: 'This node knows of no volume that is stranded.' },
      {
        status: 'false',
        reasons: ['VolumesStranded', 'VolumesUnreachable'],
        cause:
          "A volume's node is no longer in the cluster, or is dead. If only its agent seems dead, this waits for `dead_after`.",
        action: 'Bring the node back, or run `muster volume move CLAIM` to go on from its last backup.',
      },
      {
        status: 'false',
        reasons: ['VolumesReadOnly'],
        cause: "The disk of one of this node's volumes has turned read-only, or fails.",
        action: 'See `dmesg` on that node, and repair or replace the disk.',
      },
      {
        status: 'false',
        reasons: ['VolumeDataMissing'],
        cause: 'A volume names this node, but its directory is not there. The machine was reset or replaced.',
        action: 'Run `muster volume move CLAIM`. Without a backup, delete the claim to start empty.',
      },
      {
        status: 'false',
        reasons: ['VolumesOrphaned'],
        cause:
          'This node has the directory of a volume that the cluster does not know, for example after a restore.',
        action:
          'If its claim is also stranded, run `muster volume move CLAIM`. Otherwise, copy what you need into a new volume, then delete the directory.',
      },
    ],
  },
  ManifestsCurrent: {
    meaning:
      'Whether this server lets k3s apply all its [manifests](../guides/manifests.md#outdated-manifests). Shown on servers that run the muster OS and have manifests; it never affects readiness.',
    cases: [
      { status: 'true', reasons: ['Current'], cause: 'No manifest is withheld.' },
      {
        status: 'false',
        reasons: ['ConfigOutdated'],
        cause: "The server does not run the site's current configuration yet, or has rolled it back.",
        action: 'Wait for the rollout. `muster rollout status` says what blocks it.',
      },
      {
        status: 'false',
        reasons: ['DiffersFromCluster'],
        cause:
          'The cluster has another version of a manifest, for example after a restore or an aborted rollout.',
        action:
          'Roll out the right version with `muster config apply`, or update or delete the `.withheld` file.',
      },
      {
        status: 'unknown',
        reasons: ['Unverified'],
        cause: 'The Kubernetes API is not responding, so the manifests cannot be compared.',
      },
    ],
  },
  ApplicationsCurrent: {
    meaning:
      'Whether each [application](../guides/applications.md) runs its wanted release. Shown only if there are any; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Running'],
        cause: 'The last change succeeded, and this node has the images.',
      },
      {
        status: 'unknown',
        reasons: ['Applying'],
        cause: 'A change is under way, or the install media waits for a server.',
      },
      {
        status: 'false',
        reasons: ['Failed'],
        cause: 'A release was refused, or did not become healthy.',
        action: 'Apply a corrected release, or the running one.',
      },
      {
        status: 'false',
        reasons: ['ImagesMissing'],
        cause: 'This node is still getting the images, or cannot get them.',
        action: 'If no node has the release, supply it with `muster app apply` or on a stick.',
      },
    ],
  },
  UsbStick: {
    meaning:
      'What this node does with a [USB stick](../guides/applications.md#on-a-usb-stick). It never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Copied'],
        cause: 'The site has everything on it, and the stick can be removed.',
      },
      { status: 'unknown', reasons: ['Copying', 'Waiting'], cause: 'The node still needs the stick.' },
      {
        status: 'false',
        reasons: ['Refused'],
        cause: 'The stick is old, damaged or for another site.',
        action: 'Write it again with `muster stick`.',
      },
      {
        status: 'false',
        reasons: ['PulledOut'],
        cause: 'It was removed during the copy.',
        action: 'Plug it in again.',
      },
    ],
  },
  StatusPublished: {
    meaning:
      "Whether the off-site target gets the site's [status](../guides/fleet.md). Shown only on servers that write it; it never affects readiness.",
    cases: [
      { status: 'true', reasons: ['Published'], cause: 'The latest status was written.' },
      {
        status: 'false',
        reasons: ['TargetFailed'],
        cause:
          'The target is unreachable, or refuses the file. This server retries, and the next one tries too.',
        action:
          'Check the uplink and `muster.backup`. If the target forbids overwriting, set `muster.backup.status: false`.',
      },
    ],
  },
  ApplicationsReady: {
    meaning:
      'Whether the workloads of the running applications are ready. Shown only on servers; it never affects readiness.',
    cases: [
      { status: 'true', reasons: ['Ready'], cause: 'All workloads for which a release waits are ready.' },
      {
        status: 'false',
        reasons: ['NotReady'],
        cause: 'A workload lacks ready pods or has them all on dead nodes, or Kubernetes does not tell.',
        action: 'Check its pods with kubectl.',
      },
    ],
  },
  AlertsDelivered: {
    meaning:
      'Whether [alerts and heartbeats](../guides/alerts.md) arrive. Shown only on nodes that send them; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Delivered'],
        cause: 'The latest attempts have succeeded, or there were none.',
      },
      {
        status: 'false',
        reasons: ['ReceiverFailed'],
        cause: 'A receiver is unreachable, hangs, redirects or refuses. The alerts are kept and retried.',
        action: 'Check the uplink and `muster.alerts`, then run `muster alerts test`.',
      },
    ],
  },
  RulesApplied: {
    meaning:
      'Whether the [rules for unlike machines](../guides/unlike-machines.md) work as written. Shown only if there are any; it never affects readiness.',
    cases: [
      {
        status: 'true',
        reasons: ['Applied'],
        cause: 'The message names the rules that this machine matches.',
      },
      {
        status: 'false',
        reasons: ['Conflict', 'SharedName'],
        cause:
          'Two rules that match this machine give one key different values, or a rule gives two machines one hostname.',
        action: 'Correct the rules, and run `muster config apply`.',
      },
      {
        status: 'false',
        reasons: ['Pending'],
        cause:
          'The machine got its name or a device after its boot, so a rule that matches is not in effect.',
        action: 'Run `muster rollout restart --only NODE`.',
      },
      {
        status: 'false',
        reasons: ['SharedSerial'],
        cause: 'A rule matches a serial number that two machines have.',
        action: 'Match the MAC address instead.',
      },
      {
        status: 'false',
        reasons: ['Unmatched'],
        cause: 'No node of the site matches a rule.',
        action: 'Compare it with `muster get machines -o wide`, or remove it.',
      },
    ],
  },
  DiskFast: {
    meaning:
      'Whether [the disk is fast enough](../guides/unlike-machines.md#slow-and-failing-disks). Shown only if a synced write takes over 10 ms; it never affects readiness.',
    cases: [
      { status: 'true', reasons: ['EnoughForWorker'], cause: 'This node runs no etcd.' },
      {
        status: 'false',
        reasons: ['SlowServer', 'TooSlow'],
        cause: 'This node runs etcd, or a write takes over 100 ms.',
        action: 'Give it an SSD, or replace the machine after `muster node leave`.',
      },
      {
        status: 'false',
        reasons: ['BecameSlow'],
        cause: 'A write takes over 25 ms, and five times as long as it once did.',
        action: 'Look for a pod that keeps the disk busy, and for errors in `journalctl -k`.',
      },
    ],
  },
  DiskHealthy: {
    meaning:
      "What `smartctl` says of the disks with this node's data. Shown only if one has health data; it never affects readiness.",
    cases: [
      { status: 'true', reasons: ['Healthy'], cause: 'No disk reports a fault.' },
      {
        status: 'false',
        reasons: ['Failing'],
        cause:
          'A disk says so, or has had new media errors within a week. The volumes are backed up immediately.',
        action: 'Run `muster node leave` for this node, which moves its volumes, and replace the disk.',
      },
      {
        status: 'false',
        reasons: ['Worn'],
        cause: 'An SSD has used 90 % of its rated writes.',
        action: 'Plan its replacement.',
      },
    ],
  },
  LanAddress: {
    meaning:
      'Whether this node has its address from [`muster.lan`](../guides/unlike-machines.md#addresses-without-dhcp). Shown only with that setting; it never affects readiness.',
    cases: [
      { status: 'true', reasons: ['Assigned'], cause: 'The message has the card and the address.' },
      {
        status: 'false',
        reasons: ['Taken', 'RangeFull'],
        cause:
          'Another device has the address, or the range has none left. Peers reach the node by its link-local addresses.',
        action: 'Give that device another address, or change `muster.lan.addresses`.',
      },
      {
        status: 'false',
        reasons: ['NotApplied'],
        cause: 'Another file of networkd matches the card.',
        action: 'Remove that file from the configuration.',
      },
      {
        status: 'unknown',
        reasons: ['Pending', 'NoCable', 'OtherNetwork', 'NotManaged'],
        cause:
          'networkd is at work, no wired card is connected, the card has an address in another subnet, or the node does not run the muster OS.',
      },
    ],
  },
  ControllersHealthy: {
    meaning:
      "Whether all of the agent's loops work. Shown only when one does not; it never affects readiness.",
    cases: [
      {
        status: 'false',
        reasons: ['Failing', 'Hung'],
        cause:
          'A controller has failed for five minutes, or made no progress for ten or more. The others go on.',
        action:
          'Fix what `muster get controllers` reports. If one hangs, check the disks and restart the agent.',
      },
    ],
  },
} as const
