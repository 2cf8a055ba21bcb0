package delivery

// ExhaustBudget makes all paced fan-outs wait.
func (d *Delivery) ExhaustBudget() { d.paid = 1 << 62 }
