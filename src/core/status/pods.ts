import type { PodFinding } from '../model/pod-ports.ts'
import type { PodConditionType } from '../model/readiness.ts'
import { podConditionTypes } from '../model/readiness.ts'
import { type ConditionDraft, draft } from './condition-log.ts'

const texts: Readonly<Record<PodConditionType, Readonly<Record<'works' | 'fails' | 'hint', string>>>> = {
  PodsStart: {
    works: 'The probe pod has started on this node.',
    fails: 'The probe pod is not running',
    hint: 'See `kubectl -n kube-system describe pods -l app.kubernetes.io/name=muster-probe`. Without internet access, the OS image needs the images of k3s (`--airgap`).',
  },
  ServicesReachable: {
    works: 'Pods on this node reach Services.',
    fails: 'Pods cannot reach Services',
    hint: "Look for errors of kube-proxy in the log of k3s, and check that this machine's firewall allows the pod and service networks.",
  },
  DnsResolves: {
    works: 'Pods on this node resolve cluster names.',
    fails: 'Pods cannot resolve names',
    hint: 'See `kubectl -n kube-system get pods -l k8s-app=kube-dns -o wide`, and the logs of those pods.',
  },
}

/**
 * The three conditions of pods.
 * @param finding undefined while k3s is not ready
 * @param isStarting k3s became ready so recently that a failure needs no remedy yet
 */
export function podConditions(
  finding: PodFinding | undefined,
  isStarting: boolean,
): readonly ConditionDraft[] {
  return podConditionTypes.map((type, place) => {
    const { works, fails, hint } = texts[type]
    const working = draft(type, 'true', 'Working', works)
    switch (finding?.kind) {
      case undefined:
        return draft(type, 'unknown', 'NotObserved', 'Pods are checked once k3s is ready.')
      case 'unchecked':
        return draft(type, 'unknown', 'NotChecked', `Pods are not checked: ${finding.detail}.`)
      case 'no-network':
        return draft(type, 'unknown', 'NoPodNetwork', 'Flannel is disabled, and no other CNI runs here yet.')
      case 'no-dns':
        return type === 'DnsResolves' ? draft(type, 'unknown', 'NotChecked', 'CoreDNS is disabled.') : working
      case 'working':
        return working
      case 'failed': {
        if (place < podConditionTypes.indexOf(finding.check)) return working
        if (type !== finding.check)
          return draft(type, 'unknown', 'NotObserved', `This is checked once ${finding.check} is true.`)
        return isStarting
          ? draft(type, 'false', 'Starting', `${fails} yet: ${finding.detail}.`)
          : draft(type, 'false', 'Failing', `${fails}: ${finding.detail}.`, hint)
      }
    }
  })
}
