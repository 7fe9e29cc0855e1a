import type {
  Kubernetes,
  RolloutObject,
  RolloutSpec,
  RolloutStatus,
} from '../../../src/components/kubernetes.ts'

type Port = Kubernetes['rollouts']

/** The Rollout object, holds and the exported configuration. Git puts them back after a restore, so a site has one set. */
export class RolloutApi implements Port {
  object: RolloutObject | null = null
  readonly holds = new Map<string, string>()
  /** The YAML of the Secret; empty: there is none. */
  secret = ''
  isDown = false

  /** The reason of the condition Ready, once that is about the present spec. */
  get reason(): string | undefined {
    const { metadata, status } = this.object ?? {}
    return status?.observedGeneration === metadata?.generation ? status?.conditions?.[0]?.reason : undefined
  }

  apply(spec: RolloutSpec): void {
    this.object = {
      ...this.object,
      metadata: { generation: (this.object?.metadata.generation ?? 0) + 1 },
      spec,
    }
  }

  read: Port['read'] = async () => (this.isDown ? undefined : this.object)

  holdOf: Port['holdOf'] = async (node) => (this.isDown ? undefined : (this.holds.get(node) ?? null))

  findConfigSecret: Port['findConfigSecret'] = async () => {
    const [, key, version = ''] = /(muster\/configuration): '(.*)'/.exec(this.secret) ?? []
    return key === undefined
      ? null
      : { name: 'muster-config', uid: this.secret, annotations: { [key]: version } }
  }

  readConfigSecret: Port['readConfigSecret'] = async () =>
    Buffer.from(this.secret.split('request.age: ')[1] ?? '', 'base64')

  async writeStatus(object: RolloutObject, status: RolloutStatus): Promise<void> {
    if (object === this.object) this.object = { ...object, status }
  }

  async install(): Promise<boolean> {
    this.object ??= { metadata: { generation: 1 } }
    return true
  }
}
