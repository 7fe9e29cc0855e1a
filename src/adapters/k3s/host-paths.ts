import { lstat, readlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { witnessTaint } from '../../core/k3s/files.ts'
import { mountsIn, topmost } from '../../core/model/host-paths.ts'
import { fieldsOf, itemsOf, parseJson } from '../../core/model/json.ts'
import { namesIn, readIfThere } from '../../system/files.ts'
import { sha256 } from '../../system/sha256.ts'
import { policyName, policySpec } from './host-path-policy.ts'
import type { KubeApi } from './kube-api.ts'
import { type KubeObject, listAll } from './kube-objects.ts'

const [mountsKey, digestKey] = ['muster/mounts', 'muster/digest']
const group = 'admissionregistration.k8s.io/v1'
/** A link in one of these may lead to a disk. */
const linkParents = ['/', '/home', '/media', '/mnt', '/opt', '/srv', '/var', '/var/lib']
/** The policy has them all in one pattern. */
const mountsMax = 256

/** Keeps pods from writing into the memory of nodes. Each node shows its mounts, and servers allow those of any node. */
export class HostPaths {
  readonly #root: string
  readonly #api: Pick<KubeApi, 'ask' | 'askAsNode'>

  constructor(root: string, api: Pick<KubeApi, 'ask' | 'askAsNode'>) {
    this.#root = root
    this.#api = api
  }

  /** On the muster OS. Returns whether the API has responded. @param isServer this node also keeps the policy */
  async sync(node: string, isServer: boolean): Promise<boolean> {
    const own = await this.#mounts()
    if (own === undefined) return true
    // First, because pods may come before this node's Node object.
    if (isServer && !(await this.#enforce(node, own))) return false
    const path = `/api/v1/nodes/${node}`
    const found = await this.#api.askAsNode({ path })
    if (found?.status !== 200) return false
    const annotations = { [mountsKey]: JSON.stringify(own) }
    if ((found.body as KubeObject).metadata.annotations?.[mountsKey] === annotations[mountsKey]) return true
    return (
      (await this.#api.askAsNode({ path, method: 'PATCH', body: { metadata: { annotations } } })) !==
      undefined
    )
  }

  /** As the first process sees them: the agent's unit may have mounts of its own. */
  async #mounts(): Promise<readonly string[] | undefined> {
    const mountinfo = await readIfThere(join(this.#root, '/proc/1/mountinfo'))
    if (mountinfo === undefined) return undefined
    const mounts = mountsIn(mountinfo)
    const isMounted = (path: string): boolean => mounts.some((top) => `${path}/`.startsWith(`${top}/`))
    const links: string[] = []
    for (const parent of linkParents.filter((one) => !isMounted(one)))
      for (const path of (await namesIn(join(this.#root, parent))).map((name) => join(parent, name))) {
        // A mount point may be a share that hangs.
        if (
          isMounted(path) ||
          !(await lstat(join(this.#root, path)).catch(() => undefined))?.isSymbolicLink()
        )
          continue
        if (isMounted(resolve(parent, await readlink(join(this.#root, path))))) links.push(path)
      }
    return topmost([...mounts, ...links]).slice(0, mountsMax)
  }

  async #enforce(self: string, own: readonly string[]): Promise<boolean> {
    const nodes = await listAll((path) => this.#api.ask('server', { path }), '/api/v1/nodes')
    if (nodes === undefined) return false
    const others = nodes.filter(
      ({ metadata, spec }) =>
        metadata.name !== self && !spec?.taints?.some(({ key }) => key === witnessTaint.key),
    )
    const shown = others
      .flatMap(({ metadata }) =>
        itemsOf(parseJson(metadata.annotations?.[mountsKey] ?? '')).slice(0, mountsMax),
      )
      .filter((path): path is string => typeof path === 'string' && /^\/[^\p{Cc}]+$/u.test(path))
    // On another distribution, every path persists, and nothing says where a new pod will run.
    const isMixed = others.some(
      ({ metadata: { labels = {}, annotations = {} } }) =>
        'muster/version' in labels && !('muster/os-version' in labels) && !(mountsKey in annotations),
    )
    const binding = { policyName, validationActions: [isMixed ? 'Warn' : 'Deny'] }
    return (
      (await this.#apply(
        'ValidatingAdmissionPolicy',
        'validatingadmissionpolicies',
        policySpec(topmost([...own, ...shown])),
      )) && this.#apply('ValidatingAdmissionPolicyBinding', 'validatingadmissionpolicybindings', binding)
    )
  }

  async #apply(kind: string, resource: string, spec: object): Promise<boolean> {
    const [path, digest] = [`/apis/${group}/${resource}/${policyName}`, sha256(JSON.stringify(spec))]
    const found = await this.#api.ask('server', { path })
    if (found === undefined) return false
    if (found.status === 200 && (found.body as KubeObject).metadata.annotations?.[digestKey] === digest)
      return true
    const answer = await this.#api.ask('server', {
      path: `${path}?force=true&fieldManager=muster`,
      method: 'PATCH',
      patch: 'apply-patch+yaml',
      body: {
        apiVersion: group,
        kind,
        metadata: { name: policyName, annotations: { [digestKey]: digest } },
        spec,
      },
    })
    if (answer?.status === 400 || answer?.status === 422)
      throw new Error(`Kubernetes refused the ${kind}: ${JSON.stringify(fieldsOf(answer.body)['message'])}`)
    return answer !== undefined && answer.status < 500
  }
}
