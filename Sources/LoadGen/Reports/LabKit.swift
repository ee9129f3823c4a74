// LabKit describes, stores and draws runs, and is compiled without optimisation. What runs during a measurement or
// searches a history belongs in LabInstruments. A module that imports LabKit gets both.
@_exported public import LabInstruments
