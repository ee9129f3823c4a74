// This module is empty. It depends on both programs, so `--target Programs` builds them in one plan and no processor
// waits for the other program to be linked.
