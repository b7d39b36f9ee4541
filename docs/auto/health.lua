-- Reports the health of an UpgradePolicy to Argo CD. docs/manual/policy.md describes how to install this script.
local status = obj.status or {}

if status.observedGeneration == obj.metadata.generation then
  local health = { Ready = "Healthy", Reconciling = "Progressing", Stalled = "Degraded" }
  for _, condition in ipairs(status.conditions or {}) do
    if condition.status == "True" and health[condition.type] then
      return { status = health[condition.type], message = condition.message }
    end
  end
end

return { status = "Progressing", message = "Belay has not read this policy yet. It reconciles every 15 minutes." }
