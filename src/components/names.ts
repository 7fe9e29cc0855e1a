import { join } from 'node:path'
import { writeHostsFile } from '../adapters/hosts-file.ts'
import { writeCoreDns } from '../adapters/k3s/coredns.ts'
import { KubeApi } from '../adapters/k3s/kube-api.ts'
import { layoutUnder } from '../adapters/k3s/layout.ts'
import type { NameService } from '../core/model/node-names.ts'

/** @param root prefix of all paths; empty on a machine */
export function createNameService(root: string): NameService {
  const api = new KubeApi(layoutUnder(root), '127.0.0.1')
  return {
    onNode: (names) => writeHostsFile(join(root, '/etc/hosts'), names),
    inPods: (names) => writeCoreDns(api, names),
  }
}
