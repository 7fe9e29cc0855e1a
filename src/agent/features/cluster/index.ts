import { join } from 'node:path'
import { apiVersion, type KubeconfigResource } from '../../../api/resources.ts'
import { serverUrl } from '../../../core/k3s/files.ts'
import { isWitness } from '../../../core/model/member.ts'
import { usage } from '../../../errors/index.ts'
import { presentAccess } from '../../api/present-access.ts'
import { presentRecovery } from '../../api/present-recovery.ts'
import {
  hostnames,
  presentAddresses,
  presentExplanation,
  presentIdentity,
  presentMembers,
  presentPeers,
  presentPlan,
  presentSpec,
} from '../../api/present.ts'
import { decodeSigned } from '../../api/read-request.ts'
import { notYet, submit } from '../../api/respond.ts'
import { operatorGate } from '../../operator-gate.ts'
import type { Context, Serving } from '../../runtime/feature.ts'
import type { EventsFeature } from '../events/index.ts'

type Membership = 'members' | 'peers' | 'netcheck' | 'addresses' | 'identity' | 'access'
type Planning = 'plan' | 'explain' | 'spec' | 'recovery' | 'kubeconfig' | 'order' | 'start'

const noPlan = 'There is no certified plan yet.'

/** Shows what the core knows, and hands it the operator's requests, also those through `muster connect`. */
export function clusterFeature(context: Context, events: EventsFeature): Serving<Membership | Planning> {
  const { agent, view, network, token, dates } = context
  return {
    start: () => {
      const { operators, keys, crypto, glance, root, config, subnetwork, signal, restart } = context
      const socketPath = join(root, config.socket)
      operators.serveOperators(
        operatorGate({
          networkId: keys.networkId,
          tokenKey: token.operatorKey,
          crypto,
          view: glance,
          socketPath,
        }),
      )
      if (subnetwork?.search === undefined) return
      const hasPlan = new AbortController()
      agent.watch(() => glance().chain.newest && hasPlan.abort('plan'))
      void subnetwork.search(AbortSignal.any([signal, hasPlan.signal]), restart)
    },
    routes: {
      'GET /v1/members': () => dates.addTo(presentMembers(view())),
      'GET /v1/peers': () => ({
        ...presentPeers(view(), network.peers()),
        relays: context
          .namedRelays()
          .map(({ address: { host, port }, state }) => ({ host, port, connected: state === 'connected' })),
      }),
      'GET /v1/netcheck': async () => {
        const { interfaceAddresses, netcheckOf } = await import('./netcheck.ts')
        const inspection = await context.inspectNetwork()
        return netcheckOf({ ...inspection, ownHosts: interfaceAddresses(), names: hostnames(view()) })
      },
      'GET /v1/addresses': () => presentAddresses(view()),
      'GET /v1/plan': () => presentPlan(view()) ?? notYet(noPlan),
      'GET /v1/explain': ({ node }) => {
        const explanation = view().chain.newest ? presentExplanation(view(), node) : notYet(noPlan)
        if (explanation !== undefined) return explanation
        throw usage(`the plan has no node ${node}: see \`muster get plan\``)
      },
      'GET /v1/spec': () => presentSpec(view(), token.operatorKey),
      'GET /v1/access': () => dates.addTo(presentAccess(view(), token)),
      'GET /v1/recovery': () => presentRecovery(view()) ?? notYet(noPlan),
      'GET /v1/identity': () => presentIdentity(view(), token.operatorKey),
      'GET /v1/kubeconfig': () => kubeconfigOf(context),
      'POST /v1/order': async ({ force, ...body }, response) => {
        const signed = decodeSigned(body.signed)
        const tickets = body.tickets?.map(decodeSigned) ?? []
        const forced = force === undefined ? {} : { isForced: force }
        const answer = await submit(agent, { ...body, ...forced, kind: 'order', signed, tickets }, response)
        for (const each of [signed, ...tickets]) events.record((recorder) => recorder.request(each))
        return answer
      },
      'POST /v1/start': ({ without }, response) =>
        submit(agent, { kind: 'go-on-without', without }, response),
      'POST /v1/identity/keep': (_, response) => submit(agent, { kind: 'keep-identity' }, response),
    },
  }
}

async function kubeconfigOf({
  agent,
  distribution,
  apiAddress,
  status,
}: Context): Promise<KubeconfigResource> {
  const view = agent.view()
  const { plan, assignment } = status()
  if (plan?.phase !== 'active') notYet('There is no active cluster yet, so there is no kubeconfig.')
  const own = assignment?.address4 ?? view.overlay?.address4 ?? '127.0.0.1'
  // Clients refuse a server whose certificate does not contain the address.
  const shared = view.spec.k3s.tlsSan.find((name) => name === apiAddress?.address)
  const kubeconfig = await distribution.kubeconfig(serverUrl(shared ?? own))
  if (isWitness(view.own) || (kubeconfig === undefined && assignment?.role === 'worker')) {
    const servers = presentMembers(view).items.flatMap((one) =>
      one.role === 'control-plane' && one.witness !== true ? one.name : [],
    )
    const lack = isWitness(view.own) ? 'a witness has no API' : 'a worker has no kubeconfig'
    throw usage(`${lack}: run this on a server (${servers.toSorted().join(', ')})`)
  }
  if (kubeconfig === undefined) notYet('K3s has not written its kubeconfig yet.')
  return { apiVersion, kind: 'Kubeconfig', kubeconfig }
}
