import { expect, it } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { diffObjects } from '../../src/apps/diff.ts'
import { likelyImages, parseObjects, yamlOf } from '../../src/apps/objects.ts'
import { postRender } from '../../src/apps/post-render.ts'

const rules = {
  namespace: 'shop',
  isTested: false,
  images: [{ name: 'docker.io/library/db:1', digest: 'sha256:1' }],
}
const asKubernetes = (text: string): unknown[] =>
  parseAllDocuments(text, { version: '1.1' }).map((each) => each.toJS())
const rendered = (text: string): unknown[] => asKubernetes(yamlOf(postRender(parseObjects(text), rules)))

it('changes no other value', () => {
  const text =
    '---\n# Source: a\nkind: A\nmode: 0755\nflag: on\nquoted: "on"\nnumber: "1"\nempty:\nnone: ""\ntext: |\n  a\n   b\n---\n{"kind": "B", "list": [1, true, null, "2"]}\n'
  expect(rendered(text)).toEqual(asKubernetes(text))
})

it('pins images, and keeps claims with their passwords, also in a list', () => {
  const keep = { metadata: { annotations: { 'helm.sh/resource-policy': 'keep' } } }
  const text = `kind: List
items:
  - { kind: PersistentVolumeClaim, metadata: { name: a, annotations: null } }
  - { kind: Secret, metadata: { name: a } }
---
kind: StatefulSet
image: &image db:1
spec:
  volumeClaimTemplates: [{}]
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete }
  initContainers: [{ image: *image, imagePullPolicy: Always }]`
  expect(rendered(text)).toMatchObject([
    keep,
    keep,
    {
      spec: {
        persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Retain' },
        initContainers: [{ image: 'docker.io/library/db:1@sha256:1', imagePullPolicy: 'IfNotPresent' }],
      },
    },
  ])
})

it('pins an anchored image that another container repeats', () => {
  const image = 'docker.io/library/db:1@sha256:1'
  expect(rendered('containers: [{ image: &a "db:1" }, { image: *a }]')).toMatchObject([
    { containers: [{ image }, { image }] },
  ])
})

it('refuses a claim that is a hook', () => {
  expect(() =>
    rendered(
      '{ kind: PersistentVolumeClaim, metadata: { name: a, annotations: { helm.sh/hook: pre-install } } }',
    ),
  ).toThrow(/Helm hook/)
})

it('notices images in arguments and custom resources', () => {
  const objects = parseObjects(
    '{ args: ["--reloader=example.com/reloader:1", "--url=http://example.com/a:1"], imageName: "pg:17" }',
  )
  expect(objects.flatMap(likelyImages)).toEqual(['example.com/reloader:1', 'docker.io/library/pg:17'])
})

it('a diff shows no value of a Secret', () => {
  const [before, after] = [1, 2].map((value) =>
    parseObjects(`{ kind: Secret, a: ${value} }\n---\n{ kind: ConfigMap, a: ${value} }`),
  )
  expect(diffObjects(before!, after!, 'shop').flatMap(({ fields }) => fields)).toEqual([
    'a: changed',
    'a: 1 -> 2',
  ])
})
