export * from '../../client/admission.ts'
