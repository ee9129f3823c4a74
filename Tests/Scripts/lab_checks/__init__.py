"""The parts of check-lab."""
