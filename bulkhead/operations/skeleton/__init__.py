"""What all operations share: plan, confirmation, lock, ledger and the rolling runner. It knows no tier."""
