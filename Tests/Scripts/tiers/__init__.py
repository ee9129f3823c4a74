"""What `Scripts/test` runs, and in which order."""
