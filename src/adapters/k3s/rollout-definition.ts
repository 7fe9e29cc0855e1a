// What a server installs through the API. As a manifest of k3s, an outdated server would undo it (decision 0041).

/** kubectl resolves `rollouts` to the first group in the alphabet, so that word stays with argoproj.io where both exist. */
const group = 'muster.internal'
const rbac = 'rbac.authorization.k8s.io'

/** Raise the revision with each change below. A server never replaces a higher one. */
const annotations = { 'muster/revision': '1' }

interface Named {
  readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> }
}

export function revisionOf({ metadata }: Named): number {
  return Number(metadata.annotations?.['muster/revision']) || 0
}

const text = (description: string, more = {}): object => ({ type: 'string', description, ...more })
const integer = (description: string): object => ({ type: 'integer', description })
const fields = (description: string, properties: object, more = {}): object => ({
  type: 'object',
  description,
  properties,
  ...more,
})

const spec = fields('What Kubernetes asks for. It applies after `muster rollout delegate`.', {
  image: text(
    'The OS image for all nodes: REGISTRY/REPOSITORY:TAG, which @sha256:DIGEST may follow. It must be in the delegated repository, signed with the image key, and newer than the last one. A tag is resolved once.',
    { maxLength: 512, minLength: 1 },
  ),
  suspend: {
    type: 'boolean',
    description:
      'While true, no new image is taken and no further node reboots. A node that is rebooting finishes.',
  },
})

const condition = fields(
  'A condition, as Flux and `kubectl wait` read it.',
  {
    type: text('Ready is always present. Reconciling and Stalled are present while they are true.'),
    status: text('True, False or Unknown.'),
    reason: text('The cause in one word.'),
    message: text('What the rollout waits for, and what to do.'),
    observedGeneration: integer('The generation that the condition describes.'),
    lastTransitionTime: text('When the status last changed.', { format: 'date-time' }),
  },
  { required: ['type', 'status'] },
)

const status = fields(
  'The current rollout, whether it came from the spec or from the command line.',
  {
    observedGeneration: integer('The generation that this status describes.'),
    lastSpec: {
      ...spec,
      description: 'The spec of a deleted object. It applies until this one gets its own.',
    },
    repository: text('The delegated repository. Without one, the spec has no effect.'),
    resolved: fields('What spec.image pointed to in the registry.', {
      image: text('The value of spec.image that was resolved.'),
      digest: text('Its digest in the registry.'),
      id: text('The id of the OS image.'),
    }),
    version: text('The version of the image that is rolled out, or else the one that all nodes run.'),
    configuration: text('When the configuration that is rolled out was signed.'),
    nodes: integer('How many nodes take part.'),
    updatedNodes: integer('How many of them are up to date.'),
    pendingNodes: {
      type: 'array',
      description: 'The first 20 of the other nodes.',
      items: fields('A node that is not up to date.', {
        name: text('Its name.'),
        status: text('What it is doing.'),
      }),
    },
    conditions: { type: 'array', description: 'Ready, Reconciling and Stalled.', items: condition },
  },
  // Without it, Flux takes a new object for healthy.
  { default: { observedGeneration: -1 } },
)

const ready = '.status.conditions[?(@.type=="Ready")]'
const additionalPrinterColumns = [
  { name: 'Version', type: 'string', jsonPath: '.status.version' },
  { name: 'Nodes', type: 'integer', jsonPath: '.status.nodes' },
  { name: 'Up-to-date', type: 'integer', jsonPath: '.status.updatedNodes' },
  { name: 'Ready', type: 'string', jsonPath: `${ready}.status` },
  { name: 'Reason', type: 'string', jsonPath: `${ready}.reason` },
  { name: 'Digest', type: 'string', jsonPath: '.status.resolved.digest', priority: 1 },
  { name: 'Status', type: 'string', jsonPath: `${ready}.message` },
]

const openAPIV3Schema = fields(
  "The upgrade of the nodes' OS by muster. There is one, named os. Deleting it changes no node.",
  { metadata: { type: 'object', properties: { name: { type: 'string', enum: ['os'] } } }, spec, status },
)

interface Installed {
  readonly collection: string
  readonly body: Named
}

function object(apiVersion: string, kind: string, metadata: Named['metadata'], rest: object): Installed {
  const body = { apiVersion, kind, metadata, ...rest }
  return { collection: `/apis/${apiVersion}/${kind.toLowerCase()}s`, body }
}

function role(name: string, verbs: readonly string[]): Installed {
  return object(
    `${rbac}/v1`,
    'ClusterRole',
    { name, annotations },
    { rules: [{ apiGroups: [group], resources: ['rollouts'], verbs }] },
  )
}

const viewer = 'muster-rollout-viewer'
const reading = ['get', 'list', 'watch']

export const installed: readonly Installed[] = [
  object(
    'apiextensions.k8s.io/v1',
    'CustomResourceDefinition',
    { name: `rollouts.${group}`, annotations },
    {
      spec: {
        group,
        scope: 'Cluster',
        names: {
          kind: 'Rollout',
          plural: 'rollouts',
          singular: 'rollout',
          shortNames: ['osrollout', 'osrollouts'],
        },
        versions: [
          {
            name: 'v1',
            served: true,
            storage: true,
            subresources: { status: {} },
            additionalPrinterColumns,
            schema: { openAPIV3Schema },
          },
        ],
      },
    },
  ),
  role(viewer, reading),
  role('muster-rollout-editor', [...reading, 'create', 'update', 'patch', 'delete']),
  // A worker reads the object with its kubelet's certificate.
  object(
    `${rbac}/v1`,
    'ClusterRoleBinding',
    { name: viewer, annotations },
    {
      roleRef: { apiGroup: rbac, kind: 'ClusterRole', name: viewer },
      subjects: [{ apiGroup: rbac, kind: 'Group', name: 'system:nodes' }],
    },
  ),
  // The first `kubectl apply` would warn without this annotation.
  object(
    `${group}/v1`,
    'Rollout',
    {
      name: 'os',
      annotations: {
        'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify({
          apiVersion: `${group}/v1`,
          kind: 'Rollout',
          metadata: { name: 'os' },
        }),
      },
    },
    {},
  ),
]
