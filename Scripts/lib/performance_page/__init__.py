"""The parts of Scripts/performance: what is measured, how it is stored, and the text that is written from it."""
