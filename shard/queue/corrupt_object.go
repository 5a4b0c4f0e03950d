package queue

// Jobs that are corrupt in the bucket wait, like those of a missing object, because an operator may put
// an intact version back. These readers would otherwise fail them permanently. See port.PatientReader.

// AwaitsIntactObject implements port.PatientReader.
func (*grant) AwaitsIntactObject() {}

// AwaitsIntactObject implements port.PatientReader.
func (*scanner) AwaitsIntactObject() {}

// AwaitsIntactObject implements port.PatientReader.
func (*deadLetterWriter) AwaitsIntactObject() {}
