"""The parts of Scripts/keep-release."""
