import { withoutCredentials } from '../../config/index.ts'
import { jsonAt, writeWhole } from './rooted-files.ts'

/** Path of the report of this boot. */
const reportPath = '/run/muster/stages.json'

/** Something that did not go as the configuration says. */
export interface StageProblem {
  /** Key of the configuration, or file:line:column. */
  readonly where: string
  readonly message: string
  readonly severity: 'error' | 'warning'
}

/** Result of one stage of this boot. */
export interface StageResult {
  readonly stage: string
  /** Number of actions that were applied. */
  readonly done: number
  readonly durationMs: number
  readonly problems: readonly StageProblem[]
}

/** Results of this boot so far: the last run of each stage. */
export interface StageReport {
  readonly stages: readonly StageResult[]
}

/** The report of this boot. Empty if nothing ran, or if it cannot be read. */
export function readReport(root: string): StageReport {
  const stages = jsonAt<Partial<StageReport>>(root, reportPath)?.stages
  return { stages: Array.isArray(stages) ? stages : [] }
}

/** Records the result of a stage, in place of its previous one. */
export function noteResult(root: string, result: StageResult): void {
  const others = readReport(root).stages.filter(({ stage }) => stage !== result.stage)
  // Everybody can read the report.
  const problems = result.problems.map(({ where, message, severity }) => ({
    where: withoutCredentials(where),
    message: withoutCredentials(message),
    severity,
  }))
  const report: StageReport = { stages: [...others, { ...result, problems }] }
  writeWhole(root, reportPath, `${JSON.stringify(report)}\n`, { mode: 0o644 })
}
