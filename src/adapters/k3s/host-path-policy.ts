import { inMemoryText, podPathPattern, volumePathPattern } from '../../core/model/host-paths.ts'

// The admission policy that refuses to let a pod write into the memory of a node. It also judges workloads, so that kubectl
// and Helm fail instead of a controller that nobody watches.

export const policyName = 'muster-host-paths'

const list = (owner: string, field: string): string => `(has(${owner}.${field}) ? ${owner}.${field} : [])`
const text = (owner: string, field: string): string => `(has(${owner}.${field}) ? ${owner}.${field} : '')`

/** Kubernetes refuses `..` itself. */
const normalised = (path: string): string =>
  `('/' + ${path} + '/').replace('/./', '/').replace('//', '/').replace('//', '/')`

const podOf = (object: string): string =>
  `has(${object}.spec.jobTemplate) ? ${object}.spec.jobTemplate.spec.template.spec : has(${object}.spec.template) ? ${object}.spec.template.spec : ${object}.spec`

/** @param mounts where the nodes have something other than their root */
export function policySpec(mounts: readonly string[]): object {
  const written = normalised(`v.hostPath.path + '/' + ${text('m', 'subPath')} + ${text('m', 'subPathExpr')}`)
  const variables = {
    pod: podOf('object'),
    containers: `${list('variables.pod', 'containers')} + ${list('variables.pod', 'initContainers')}`,
    ofPod: `${list('variables.pod', 'volumes')}.filter(v,
      has(v.hostPath) && !${text('v.hostPath', 'type')}.matches('Socket|Device') &&
      variables.containers.exists(c, ${list('c', 'volumeMounts')}.exists(m,
        m.name == v.name && !(has(m.readOnly) && m.readOnly) &&
        !${written}.matches(${JSON.stringify(podPathPattern(mounts))})))).map(v, v.hostPath.path)`,
    ofVolume: `(has(object.spec.hostPath) ? [object.spec.hostPath.path] : has(object.spec.local) ? [object.spec.local.path] : []).filter(path,
      object.spec.accessModes != ['ReadOnlyMany'] && !${normalised('path')}.matches(${JSON.stringify(volumePathPattern(mounts))}))`,
    lost: 'variables.ofPod + variables.ofVolume',
  }
  const rule = (group: string, operations: readonly string[], ...resources: readonly string[]): object => ({
    apiGroups: [group],
    apiVersions: ['v1'],
    operations,
    resources,
  })
  return {
    // A fault of this policy must not keep every pod from starting.
    failurePolicy: 'Ignore',
    matchConstraints: {
      resourceRules: [
        rule('', ['CREATE'], 'pods', 'persistentvolumes'),
        rule('apps', ['CREATE', 'UPDATE'], 'deployments', 'statefulsets', 'daemonsets'),
        rule('batch', ['CREATE', 'UPDATE'], 'jobs', 'cronjobs'),
      ],
    },
    variables: Object.entries(variables).map(([name, expression]) => ({ name, expression })),
    validations: [
      {
        // One that is older than the policy can still be scaled down and deleted.
        expression: `size(variables.lost) == 0 || (oldObject != null && variables.pod == (${podOf('oldObject')}))`,
        messageExpression: `'the host path ' + string(variables.lost[0]) + ${JSON.stringify(` ${inMemoryText}`)}`,
      },
    ],
  }
}
